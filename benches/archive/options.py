"""The sizes of a run."""
from dataclasses import dataclass, field
from pathlib import Path

RECORD_BYTES = 1024


@dataclass(frozen=True)
class Options:
    binary: Path
    rows: list[str]
    megabytes: int = field(default=10_000, metadata={"help": "archived data for memory, replay, join and restore"})
    partitions: int = field(default=100, metadata={"help": "partitions of that data"})
    node_mebibytes: int | None = field(default=None, metadata={"help": "memory limit of each node with that data"})
    local_megabytes: int = field(default=1_000, metadata={"help": "further data that stays on the disks, for join"})
    produce_megabytes: int = field(default=1_500, metadata={"help": "data of each turn of produce"})
    produce_turns: int = field(default=3, metadata={"help": "turns with the archive on, and with it off"})
    replay_turns: int = field(default=2, metadata={"help": "turns of the replay, and of the plain GETs"})
    quiet_partitions: int = field(default=1_000, metadata={"help": "partitions for requests"})
    quiet_seconds: int = field(default=40, metadata={"help": "time for which requests are counted without writes, and again with a few"})


def records_in(megabytes: float) -> int:
    return int(megabytes * 10**6) // RECORD_BYTES
