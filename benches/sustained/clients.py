"""The loads. One client process spans the warm-up and the measurement, because its JVM must warm up too."""
import abc
import json
import re
from collections import Counter
from dataclasses import dataclass, field
from pathlib import Path

from tests.deployment import TEAM

from ..comparison.processes import RunError
from .method import JOURNAL_BYTES

RECORD_BYTES = 1024
TOPIC = f"{TEAM}.sustained"
# More than any run reaches.
ENDLESS_RECORDS = 10**11


@dataclass(frozen=True)
class Report:
    """What a client says about one window."""

    seconds: float
    records: int
    # The number of records for each latency in milliseconds.
    acknowledged: Counter[float] = field(default_factory=Counter)
    consumed: Counter[float] = field(default_factory=Counter)
    # Records per second with which a consumer has caught up after each of its pauses.
    drains: tuple[float, ...] = ()


@dataclass(frozen=True)
class Load(abc.ABC):
    partitions: int
    # Records per second, which a consumer reads too. Zero means full speed, without a consumer.
    rate: int = 0
    # The consumer pauses this long whenever it has caught up. Zero means never.
    pause_seconds: int = 0
    # Of one replica of each partition together. It exceeds the journal, so that records are sealed before they expire.
    retention_bytes: int = 3 * JOURNAL_BYTES

    @abc.abstractmethod
    def arguments(self, properties: Path, window_seconds: int) -> list[object]:
        """Those of `java`."""

    @abc.abstractmethod
    def parse(self, line: str) -> Report: ...


class ProducerPerformance(Load):
    """Kafka's own tool, with its defaults."""

    def arguments(self, properties: Path, window_seconds: int) -> list[object]:
        return ["org.apache.kafka.tools.ProducerPerformance", "--command-config", properties, "--topic", TOPIC,
                "--num-records", ENDLESS_RECORDS, "--record-size", RECORD_BYTES, "--throughput", self.rate or -1,
                "--reporting-interval", 1000 * window_seconds]

    def parse(self, line: str) -> Report:
        if not (found := re.match(r"(\d+) records sent, ([\d.]+) records/sec", line)) or not float(found[2]):
            raise RunError(f"ProducerPerformance has printed no rate: {line}")
        return Report(seconds=int(found[1]) / float(found[2]), records=int(found[1]))


@dataclass(frozen=True)
class Keyed(Load):
    """The program kafka/Keyed.java."""

    producers: int = 10

    def arguments(self, properties: Path, window_seconds: int) -> list[object]:
        return ["Keyed", properties, TOPIC, RECORD_BYTES, self.rate, window_seconds, self.producers, self.pause_seconds]

    def parse(self, line: str) -> Report:
        report = json.loads(line)
        acknowledged = latencies(report["acknowledged"])
        return Report(report["seconds"], acknowledged.total(), acknowledged, latencies(report["consumed"]), tuple(report["drains"]))


def latencies(counts: dict[str, int]) -> Counter[float]:
    return Counter({float(milliseconds): count for milliseconds, count in counts.items()})


def percentile(counts: Counter[float], share: float) -> float:
    remaining = share * counts.total()
    for latency in sorted(counts):
        remaining -= counts[latency]
        if remaining <= 0:
            return latency
    raise RunError("no record has arrived during the measurement")
