"""The rows that share one large tiered topic: memory, replay, join and restore."""
import concurrent.futures
import functools
import os
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from benches.comparison import machine
from benches.comparison.processes import RunError, run

from .bucket import Bucket
from .figures import Figure, spread
from .nodes import ArchivedCluster
from .options import RECORD_BYTES, Options, records_in
from .sampling import received_bytes, sample_during
from .seaweed import PREFIX, Store

TOPIC = "large"
# Each step leaves the disks before the next one, which limits the disk space. The first and the last one are the same load.
FILL_TENTHS = (1, 4, 4, 1)
PARALLEL_GETS = 16
FIRST_RECORDS = 15


def measure(options: Options, store: Store, directory: Path) -> Iterator[Figure]:
    limit = [f"node.memory_bytes_max={options.node_mebibytes << 20}"] if options.node_mebibytes else []
    with ArchivedCluster(directory / "nodes", options.binary, store, "broker.retention_check_ms=1000", *limit) as cluster:
        topic = LargeTopic(options, cluster)
        yield from topic.fill()
        if "replay" in options.rows:
            yield topic.first_record()
            yield from topic.replay()
        if "join" in options.rows:
            yield topic.join()
        if "restore" in options.rows:
            yield topic.restore()


class LargeTopic:
    def __init__(self, options: Options, cluster: ArchivedCluster) -> None:
        self.options, self.cluster = options, cluster
        self.count = 0

    def fill(self) -> Iterator[Figure]:
        """Afterwards, all records are only in the archive."""
        self.cluster.create_tiered_topic(TOPIC, self.options.partitions, local_ms=1000)
        tenth = records_in(self.options.megabytes / 10)
        for tenths in FILL_TENTHS:
            if "memory" in self.options.rows:
                writing = self.peak_memory(functools.partial(self.write_and_offload, tenths * tenth))
                reading = self.peak_memory(lambda: self.cluster.replay(TOPIC, tenth))
                yield Figure(f"peak memory of a node at {self.size()} archived, MB", f"{writing:.0f} writing, {reading:.0f} reading")
            else:
                self.write_and_offload(tenths * tenth)

    def first_record(self) -> Figure:
        """Reads near the ends of different partitions, which no node has in its cache yet."""
        times = []
        for partition in self.cluster.archived_partitions(TOPIC)[-FIRST_RECORDS:]:
            begin = time.monotonic()
            self.read_one(partition["partition"], partition["end_offset"] * 4 // 5)
            times.append(1000 * (time.monotonic() - begin))
        return Figure("first record from the bucket, ms", spread(times), "500", "100")

    def replay(self) -> Iterator[Figure]:
        rates: dict[Callable[[], float], list[float]] = {self.download_rate: [], self.replay_rate: []}
        os.sync()
        for turn in range(self.options.replay_turns):
            for way in reversed(rates) if turn % 2 else rates:
                rates[way].append(way() / 1e6)
        plain, replayed = rates.values()
        yield Figure(f"{PARALLEL_GETS} parallel GETs, MB/s", spread(plain))
        yield Figure("replay from the bucket, MB/s", spread(replayed))
        yield Figure("replay to parallel GETs", spread([one / other for one, other in zip(replayed, plain, strict=True)], 2), "0.7", "0.9")

    def join(self) -> Figure:
        cluster, title = self.cluster, f"copy to a fourth node, to its share; {self.size()} archived"
        run(*cluster.command("topic", "alter", TOPIC, "--config", "local_retention_ms=-1"))
        self.write(records_in(self.options.local_megabytes))
        node = cluster.start_spare()
        samples = sample_during(lambda: run(*cluster.command("cluster", "add-node", node, "--yes", "--wait"), timeout=900),
                                lambda: received_bytes(cluster.pids()[-1]))
        copied = sum({connection: size for sample in samples for connection, size in sample.items()}.values())
        cluster.wait_until_archived(TOPIC, self.count)
        hosted = {one["index"] for one in cluster.call("topic", "describe", TOPIC)["topics"][0]["partitions"] if node in one["replicas"]}
        share = RECORD_BYTES * sum(one["end_offset"] - one["local_start_offset"]
                                   for one in cluster.archived_partitions(TOPIC) if one["partition"] in hosted)
        if not 0 < share <= copied:
            raise RunError(f"node {node} has received {copied} bytes, but its replicas have {share}")
        return Figure(f"{title}, {self.options.local_megabytes / 1000:g} GB local", f"{copied / share:.2f} ({copied / 1e6:,.0f} MB)", "1.2")

    def restore(self) -> Figure:
        cluster = self.cluster
        killed_at = cluster.lose_disks()
        cluster.start()
        begin = time.time()
        cluster.restore(cluster.store)
        self.read_one(0, 0)
        cluster.produce(TOPIC, 1)
        end = time.time()
        cluster.check_count(TOPIC, self.options.partitions, self.count + 1)
        title = f"restore of {self.size()} in {self.options.partitions} partitions until the first read and write, s"
        return Figure(title, f"{end - begin:.1f} ({end - killed_at:.1f} since the kill)", "60", "10")

    def write(self, count: int) -> None:
        self.cluster.produce(TOPIC, count)
        self.count += count
        self.cluster.wait_until_archived(TOPIC, self.count)
        print(f"        the archive has {self.size()}", file=sys.stderr)

    def write_and_offload(self, count: int) -> None:
        self.write(count)
        self.cluster.wait_until_offloaded(TOPIC, self.count)

    def read_one(self, partition: int, offset: int) -> None:
        found = self.cluster.call("consume", TOPIC, "--partition", partition, "--from", offset, "--count", 1)["offset"]
        if found != offset:
            raise RunError(f"a read of {TOPIC}/{partition} at offset {offset} returned offset {found}")

    def replay_rate(self) -> float:
        return self.cluster.replay(TOPIC, self.count)["rate"] * RECORD_BYTES

    def download_rate(self) -> float:
        with Bucket(self.cluster.store.address) as bucket:
            # The threads share the iterator.
            keys = iter([*bucket.keys(f"{PREFIX}/records/"), *bucket.keys(f"{PREFIX}/packs/")])

        def download(_: int) -> int:
            with Bucket(self.cluster.store.address) as bucket:
                return bucket.download(keys)

        begin = time.monotonic()
        with concurrent.futures.ThreadPoolExecutor(PARALLEL_GETS) as pool:
            return sum(pool.map(download, range(PARALLEL_GETS))) / (time.monotonic() - begin)

    def peak_memory(self, load: Callable[[], object]) -> float:
        return max(sample_during(load, lambda: max(machine.memory_mb(pid, "RssAnon") for pid in self.cluster.pids())))

    def size(self) -> str:
        return f"{self.count * RECORD_BYTES / 1e9:.3g} GB"
