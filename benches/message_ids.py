"""Measures what message ids cost one partition on a node of 512 MiB: disk writes with 500,000 of them, and their sustained rate."""

import argparse
import time
from pathlib import Path

from tests.deployment import Deployment, DeploymentError, Options, footprint, running

MB = 10**6
OPTIONS = Options(settings={"node.memory_bytes_max": "512MiB"})
TOPIC = "orders"
REQUEST_RECORDS = 500
REMEMBERED_IDS = 500_000
QUIET_RECORDS_PER_SECOND = 5
SETTLING_SECONDS = 10
DAY_MS = 86_400_000


def create_topic(deployment: Deployment, **config: int) -> None:
    deployment.admin.request("POST", "/v1/topics", {"name": TOPIC, "partitions": 1, "config": config}).json()


def publish(deployment: Deployment, first: int, count: int) -> str:
    records = [{"value": "x" * 100, "message_id": str(number)} for number in range(first, first + count)]
    response = deployment.admin.request("POST", f"/v1/topics/{TOPIC}/records", records)
    if response.status != 200:
        raise DeploymentError(f"after {first:,} ids, a request has failed with status {response.status}: {response.body[:400]!r}")
    return response.body.decode()


def wait_for(moment: float) -> None:
    time.sleep(max(0, moment - time.monotonic()))


def measure_writes(deployment: Deployment, seconds: int) -> None:
    create_topic(deployment, deduplication_window_ms=DAY_MS)
    count = seconds * QUIET_RECORDS_PER_SECOND
    write_slowly(deployment, 0, count)
    # Releases up to 0.3.0 accept no more than 500,000 ids.
    filled = REMEMBERED_IDS - count
    for first in range(count, filled, REQUEST_RECORDS):
        publish(deployment, first, min(REQUEST_RECORDS, filled - first))
    write_slowly(deployment, filled, count)


def write_slowly(deployment: Deployment, first: int, count: int) -> None:
    node = deployment.nodes[0]
    time.sleep(SETTLING_SECONDS)
    passed_before = footprint.write_call_bytes(node)
    before = node.usage()
    started = time.monotonic()
    for nth in range(count):
        publish(deployment, first + nth, 1)
        wait_for(started + (nth + 1) / QUIET_RECORDS_PER_SECOND)
    elapsed = time.monotonic() - started
    passed = (footprint.write_call_bytes(node) - passed_before) / elapsed / MB
    dirtied = (node.usage() - before).bytes_written / elapsed / MB
    print(f"{count / elapsed:.1f} records a second with {first:,} ids: {passed:.3f} MB/s in write calls, {dirtied:.3f} MB/s of dirtied pages", flush=True)


def measure_rate(deployment: Deployment, ids_per_second: int, seconds: int) -> None:
    create_topic(deployment)
    total = ids_per_second * seconds
    memory = 0
    started = time.monotonic()
    for first in range(0, total, REQUEST_RECORDS):
        publish(deployment, first, REQUEST_RECORDS)
        memory = max(memory, footprint.memory_bytes(deployment.nodes[0]))
        wait_for(started + (first + REQUEST_RECORDS) / ids_per_second)
    elapsed = time.monotonic() - started
    print(f"{total / elapsed:,.0f} ids a second for {elapsed:.0f} s: none refused, at most {memory / MB:.0f} MB of memory", flush=True)

    deployment.kill()
    killed = time.monotonic()
    deployment.start()
    if '"duplicate":true' not in publish(deployment, total - min(seconds, 300) * ids_per_second, 1):
        raise DeploymentError("the node has forgotten an id in its restart")
    print(f"{time.monotonic() - killed:.1f} s after SIGKILL, the node recognises an earlier id")


def main() -> None:
    parser = argparse.ArgumentParser(prog="python3 -m benches.message_ids", description=__doc__)
    parser.add_argument("binary", type=Path)
    parser.add_argument("--quiet-seconds", type=int, default=60, help="duration of the first part; 0 skips it (default: %(default)s)")
    parser.add_argument("--seconds", type=int, default=660, help="the same for the second part; the window is 600 (default: %(default)s)")
    parser.add_argument("--rate", type=int, default=6500, help="ids a second in the second part (default: %(default)s)")
    arguments = parser.parse_args()
    if arguments.quiet_seconds:
        with running(arguments.binary, OPTIONS) as deployment:
            measure_writes(deployment, arguments.quiet_seconds)
    if arguments.seconds:
        with running(arguments.binary, OPTIONS) as deployment:
            measure_rate(deployment, arguments.rate, arguments.seconds)


if __name__ == "__main__":
    main()
