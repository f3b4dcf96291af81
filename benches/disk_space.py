"""Writes to 1,000 partitions of mixed retention on one node with default settings, and compares its disk space with the live bytes.

The data is in TMPDIR, and is deleted at the end.
"""

import argparse
import contextlib
import random
import shutil
import socket
import struct
import tempfile
import time
from collections import Counter
from dataclasses import dataclass
from pathlib import Path

from tests.deployment import (
    Deployment,
    DeploymentError,
    Options,
    Response,
    footprint,
    kafka,
    running,
)

MB = 10**6
GB = 10**9
RECORD_BYTES = 1000
BATCH_RECORDS = 32
PREBUILT_BATCHES = 256
REQUEST_BATCHES = 64
RETENTION_BYTES_MIN = 1 << 20
# The node has not opened the partition yet, or has no leader for it. The batch was not stored.
RETRIABLE_ERRORS = {3, 5, 6}
SETTLING_REPORT_SECONDS = 60
DELETED_TOPIC = "deleted"
# The share of the bytes after which that topic is deleted.
DELETED_AFTER = 0.8


@dataclass(frozen=True)
class Topic:
    name: str
    partitions: int
    # Of the requests.
    share: float
    retention_ms: int = -1
    retention_bytes: int = -1


def plan_topics(total_bytes: int, seconds: float) -> list[Topic]:
    return [
        Topic("unlimited", 250, 0.29),
        Topic("unlimited-quiet", 200, 0.01),
        Topic("short-time", 200, 0.15, retention_ms=max(1000, round(seconds * 1000 / 5))),
        Topic("long-time", 150, 0.15, retention_ms=max(1000, round(seconds * 1000 / 2))),
        Topic("by-bytes", 50, 0.2, retention_bytes=max(RETENTION_BYTES_MIN, total_bytes // 1000)),
        # Its retention is unlimited, so the node cannot foresee which records will stay.
        Topic(DELETED_TOPIC, 150, 0.2),
    ]


class Benchmark:
    def __init__(self, deployment: Deployment, topics: list[Topic]) -> None:
        self.deployment = deployment
        self.node = deployment.nodes[0]
        self.topics = topics
        self.chance = random.Random(1)
        self.batches = [self._random_batch() for _ in range(PREBUILT_BATCHES)]
        # All batches have the same size.
        self.record_bytes = len(self.batches[0]) / BATCH_RECORDS
        self.acknowledged_records: Counter[str] = Counter()
        for topic in topics:
            config = {"retention_ms": topic.retention_ms, "retention_bytes": topic.retention_bytes}
            deployment.admin.request("POST", "/v1/topics", {"name": topic.name, "partitions": topic.partitions, "config": config}).json()

    @property
    def produced_bytes(self) -> float:
        return self.acknowledged_records.total() * self.record_bytes

    def write_until(self, total_bytes: float, bytes_per_second: float) -> None:
        origin = time.monotonic() - self.produced_bytes / bytes_per_second
        with kafka.connect(self.deployment.admin, self.node) as connection:
            while self.produced_bytes < total_bytes:
                (topic,) = self.chance.choices(self.topics, [topic.share for topic in self.topics])
                # Zipf's law: a few partitions are busy, and most are quiet.
                weights = [1 / rank for rank in range(1, topic.partitions + 1)]
                self._produce(connection, topic.name, set(self.chance.choices(range(topic.partitions), weights, k=REQUEST_BATCHES)))
                time.sleep(max(0, origin + self.produced_bytes / bytes_per_second - time.monotonic()))

    def delete_topic(self, name: str) -> None:
        self.deployment.admin.request("DELETE", f"/v1/topics/{name}").json()
        self.topics = [topic for topic in self.topics if topic.name != name]

    def report(self, moment: str) -> None:
        # The disk comes first, so that records which expire meanwhile cannot improve the result.
        sizes = {path: status.st_blocks * 512 for path, status in footprint.files(self.node).items()}
        journal = sum(size for path, size in sizes.items() if path.is_relative_to("journal"))
        disk = sum(sizes.values()) - journal
        memory = footprint.memory_bytes(self.node)
        written = self.node.usage().bytes_written
        readable = {topic.name: self._readable_records(topic) for topic in self.topics}
        live = sum(readable.values()) * self.record_bytes
        shares = [f"{name} {readable.get(name, 0) / count:.0%}" for name, count in sorted(self.acknowledged_records.items())]
        print(f"\n{moment}")
        print(f"  disk to live bytes       {disk / live:.2f} ({disk / MB:,.0f} MB to {live / MB:,.0f} MB)")
        print(f"  the same with journal    {(disk + journal) / live:.2f} ({journal / MB:,.0f} MB more)")
        print(f"  bytes written per byte   {written / self.produced_bytes:.2f}")
        print(f"  files                    {len(sizes):,}")
        print(f"  memory                   {memory / MB:,.0f} MB")
        print(f"  still readable           {', '.join(shares)}", flush=True)

    def _random_batch(self) -> bytes:
        return kafka.batch([(self.chance.randbytes(8), self.chance.randbytes(RECORD_BYTES)) for _ in range(BATCH_RECORDS)])

    def _produce(self, connection: socket.socket, topic: str, partitions: set[int]) -> None:
        def is_stored() -> bool:
            request = kafka.produce_request(topic, {partition: self.chance.choice(self.batches) for partition in partitions})
            response = kafka.exchange(connection, kafka.Api.PRODUCE, request)
            # The results are between the name of the topic and the throttle time.
            for partition, error in struct.iter_unpack(">ih16x", response[10 + len(topic) : -4]):
                if not error:
                    partitions.remove(partition)
                    self.acknowledged_records[topic] += BATCH_RECORDS
                elif error not in RETRIABLE_ERRORS:
                    raise DeploymentError(f"a write to {topic}/{partition} failed with Kafka's error {error}")
            return not partitions

        self.deployment.wait_until(f"{topic} accepts records", is_stored)

    def _readable_records(self, topic: Topic) -> int:
        """Counts from the first record that a read of each partition returns."""
        count = 0
        with contextlib.closing(self.deployment.admin.connect()) as connection:
            for partition in range(topic.partitions):
                connection.request("GET", f"/v1/topics/{topic.name}/records?partition={partition}&offset=earliest&limit=1&max_bytes=2000")
                response = connection.getresponse()
                page = Response(response.status, response.read()).json()
                if page["records"]:
                    count += page["high_watermark"] - page["records"][0]["offset"]
        acknowledged = self.acknowledged_records[topic.name]
        if topic.retention_ms < 0 and topic.retention_bytes < 0 and count != acknowledged:
            raise DeploymentError(f"{topic.name} has {count} records, but {acknowledged} were acknowledged")
        return count


def measure(deployment: Deployment, total_bytes: int, bytes_per_second: float, settle_seconds: int) -> None:
    benchmark = Benchmark(deployment, plan_topics(total_bytes, total_bytes / bytes_per_second))
    started = time.monotonic()
    benchmark.write_until(total_bytes * DELETED_AFTER, bytes_per_second)
    benchmark.delete_topic(DELETED_TOPIC)
    benchmark.write_until(total_bytes, bytes_per_second)
    ended = time.monotonic()
    benchmark.report(f"After {benchmark.produced_bytes / GB:.1f} GB in {ended - started:.0f} s")

    for seconds in *range(SETTLING_REPORT_SECONDS, settle_seconds, SETTLING_REPORT_SECONDS), settle_seconds:
        time.sleep(max(0, ended + seconds - time.monotonic()))
        benchmark.report(f"After {time.monotonic() - ended:.0f} s without writes")

    deployment.kill()
    killed = time.monotonic()
    deployment.start()
    benchmark.report(f"After SIGKILL and a restart, which took {time.monotonic() - killed:.1f} s until the node was ready")


def main() -> None:
    parser = argparse.ArgumentParser(prog="python3 -m benches.disk_space", description=__doc__)
    parser.add_argument("binary", type=Path)
    parser.add_argument("--gigabytes", type=float, default=20, help="size of all batches (default: %(default)s)")
    parser.add_argument("--rate", type=float, default=50, help="limit in MB/s, which also determines the retention times (default: %(default)s)")
    parser.add_argument("--settle", type=int, default=300, help="seconds without writes before the restart (default: %(default)s)")
    arguments = parser.parse_args()
    if arguments.gigabytes < 0.1 or arguments.rate <= 0:
        parser.error("--gigabytes must be at least 0.1, and --rate must be positive")
    total_bytes = round(arguments.gigabytes * GB)
    needed_bytes = total_bytes + 2 * GB
    if shutil.disk_usage(tempfile.gettempdir()).free < needed_bytes:
        parser.error(f"{tempfile.gettempdir()} has less than {needed_bytes / GB:.0f} GB free: set TMPDIR, or lower --gigabytes")
    with running(arguments.binary, Options()) as deployment:
        measure(deployment, total_bytes, arguments.rate * MB, arguments.settle)


if __name__ == "__main__":
    main()
