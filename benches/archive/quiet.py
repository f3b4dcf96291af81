"""The requests per day of a cluster with many quiet partitions."""
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from .figures import Figure
from .nodes import ArchivedCluster
from .options import Options
from .seaweed import Store

TOPIC = "quiet"
METRIC = "flotilla_archive_requests_total"
DAY_SECONDS = 86_400
# The first sweep follows the start within two intervals, and the next one only after hours.
SETTLE_SECONDS = 11


def measure(options: Options, store: Store, directory: Path) -> Iterator[Figure]:
    partitions, seconds = options.quiet_partitions, options.quiet_seconds
    with ArchivedCluster(directory / "nodes", options.binary, store) as cluster:
        cluster.create_topic(TOPIC, partitions)
        write(cluster, range(10 * partitions))
        cluster.wait_until_archived(TOPIC, 10 * partitions)
        time.sleep(SETTLE_SECONDS)
        title = f"requests per day, {partitions:,} partitions"
        yield Figure(f"{title} without writes", per_day(cluster, lambda: time.sleep(seconds)), "100,000", "30,000")
        rate = max(1, round(partitions / 60))
        yield Figure(f"{title} with {rate} records/s", per_day(cluster, lambda: trickle(cluster, rate, seconds)), "100,000", "30,000")


def per_day(cluster: ArchivedCluster, load: Callable[[], None]) -> str:
    before, begin = cluster.metric(METRIC), time.monotonic()
    load()
    count, elapsed = cluster.metric(METRIC) - before, time.monotonic() - begin
    return f"{round(count * DAY_SECONDS / elapsed, -2):,.0f} ({count:.0f} in {elapsed:.0f} s)"


def trickle(cluster: ArchivedCluster, rate: int, seconds: int) -> None:
    begin = time.monotonic()
    for second in range(seconds):
        write(cluster, range(second * rate, (second + 1) * rate))
        time.sleep(max(0, begin + second + 1 - time.monotonic()))


def write(cluster: ArchivedCluster, keys: range) -> None:
    """The keys spread the records over the partitions."""
    file = cluster.directory / "records"
    file.write_text("".join(f"{key}:{key:0100}\n" for key in keys))
    cluster.kcat("-P", "-t", TOPIC, "-K:", "-X", "enable.idempotence=true", "-l", file)
