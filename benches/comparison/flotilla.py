"""Topics and clients of a cluster. Its own client is `flotilla bench` of the same binary."""
import contextlib
import itertools
import json
import re
from collections.abc import Iterator, Sequence
from pathlib import Path

from tests.deployment import Options

from .cluster import NODE_COUNT, Cluster
from .processes import Reading, RunError, run

# Writing many gigabytes takes longer than other commands.
BENCH_TIMEOUT_SECONDS = 900
NO_SYNC_LIBRARY = "libeatmydata.so"
TOPIC_NUMBERS = itertools.count(1)


class Flotilla(Cluster):
    label = "Flotilla"

    def __init__(self, directory: Path, binary: Path, label: str = "Flotilla", *, node_count: int = NODE_COUNT, syncs: bool = True,
                 settings: Sequence[str] = ()) -> None:
        environment = {} if syncs else {"LD_PRELOAD": NO_SYNC_LIBRARY}
        values = dict(setting.split("=", 1) for setting in settings)
        super().__init__(directory, binary, Options(nodes=node_count, settings=values, environment=environment))
        self.label = label
        self.syncs = syncs

    def start(self) -> None:
        super().start()
        if not self.syncs and not all("libeatmydata" in Path(f"/proc/{pid}/maps").read_text() for pid in self.pids()):
            raise RunError(f"{NO_SYNC_LIBRARY} is missing: install the Debian package libeatmydata1")

    def command(self, *arguments: object) -> list[object]:
        return [self.binary, "--bootstrap", self.addresses, "--output", "json", "--timeout", "60s", *arguments]

    @contextlib.contextmanager
    def topic(self, partitions: int) -> Iterator[str]:
        """A new topic on all nodes."""
        name = f"run{next(TOPIC_NUMBERS)}"
        self.create_topic(name, partitions)
        # A load that has one topic for all its runs is closed after the last one, or after a node has failed.
        try:
            yield name
        except GeneratorExit:
            with contextlib.suppress(RunError):
                self.delete_topic(name)
            raise
        self.delete_topic(name)

    def create_topic(self, name: str, partitions: int) -> None:
        run(*self.command("topic", "create", name, "--partitions", partitions))
        self.wait_for_leaders(name, partitions)

    def has_leaders(self, topic: str) -> bool:
        described = json.loads(run(*self.command("topic", "describe", topic)))
        return all(partition.get("leader") is not None for partition in described["topics"][0]["partitions"])

    def delete_topic(self, name: str) -> None:
        run(*self.command("topic", "delete", name, "--yes"))

    def kcat(self, *arguments: object) -> str:
        return run("kcat", "-b", self.kafka_addresses, *arguments)

    def record_count(self, topic: str, partitions: int) -> int | None:
        """The sum of the high watermarks, or None while a partition does not respond."""
        try:
            listed = self.kcat("-Q", *(f"-t{topic}:{partition}:-1" for partition in range(partitions)))
        except RunError:
            return None
        # kcat prints an error of a partition after its offset.
        offsets = re.findall(r"offset (\d+)$", listed, re.MULTILINE)
        return sum(map(int, offsets)) if len(offsets) == partitions else None

    def wait_for_leaders(self, topic: str, partitions: int) -> None:
        self.wait_until(f"all partitions of {topic} respond", lambda: self.record_count(topic, partitions) is not None, 0.02)

    def check_count(self, topic: str, partitions: int, expected: int) -> None:
        if (found := self.record_count(topic, partitions)) != expected:
            raise RunError(f"{self.label} has {found} records in {topic} instead of {expected}")

    def produce(self, topic: str, count: int, size: int = 1024, window: int = 4096, *options: object) -> Reading:
        return self.bench(count, "produce", "--topic", topic, "--record-size", size, "--window", window, *options)

    def replay(self, topic: str, count: int) -> Reading:
        """The client checks the offset and the size of each record."""
        return self.bench(count, "consume", "--topic", topic, "--record-size", 1024)

    def bench(self, count: int, *arguments: object) -> Reading:
        reading = parse_report(run(*self.command("bench", *arguments, "--records", count), timeout=BENCH_TIMEOUT_SECONDS))
        if reading["records"] != count:
            raise RunError(f"`flotilla bench` reports {reading['records']:.0f} records instead of {count}")
        return reading


def parse_report(printed: str) -> Reading:
    report = json.loads(printed)
    if not report["records"] or report.get("load", {}).get("records_failed"):
        raise RunError(f"records have failed: {printed}")
    return {"records": report["records"], "rate": report["records_per_second"], **report["latency_ms"]}
