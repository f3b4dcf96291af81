"""The observations of the clients in one round, and the contents of a restored cluster."""
import json
from dataclasses import dataclass, field
from pathlib import Path
from typing import Literal, NamedTuple

# Without transactions, so it has a record at every offset.
PLAIN = "events"
TRANSACTIONAL = "ledger"
PARTITIONS = range(3)
# All groups commit offsets of the plain topic. Each transactional producer has a group with its name.
GROUP = "readers"
PRODUCERS = ("first", "second")

Outcome = Literal["open", "aborted", "committing", "committed"]


class Position(NamedTuple):
    topic: str
    partition: int
    offset: int

    def __str__(self) -> str:
        return f"{self.topic}/{self.partition}@{self.offset}"


class Record(NamedTuple):
    # Unique. The records of a transaction have its name, a slash and their partition.
    key: str
    digest: str


class Seen(NamedTuple):
    """An acknowledged record, or one that a consumer has received."""

    position: Position
    record: Record
    time: float


class Transaction(NamedTuple):
    """It writes one record to each partition, and commits `offset` for partition 0. The offsets of a producer increase."""

    name: str
    producer: str
    offset: int
    outcome: Outcome
    time: float


class Commit(NamedTuple):
    partition: int
    offset: int
    time: float


@dataclass
class History:
    sent: set[Record] = field(default_factory=set)
    seen: list[Seen] = field(default_factory=list)
    # In the order of their beginning.
    transactions: dict[str, Transaction] = field(default_factory=dict)
    commits: list[Commit] = field(default_factory=list)
    replays: int = 0
    violations: list[str] = field(default_factory=list)


@dataclass
class Contents:
    records: dict[Position, Record] = field(default_factory=dict)
    # Of the plain topic, by partition.
    ends: dict[int, int] = field(default_factory=dict)
    # By group and partition.
    offsets: dict[tuple[str, int], int] = field(default_factory=dict)


def read_history(file: Path) -> History:
    history = History()
    # The load is killed, so its last line can be incomplete.
    for line in file.read_text().split("\n")[:-1]:
        kind, event = json.loads(line)
        match kind:
            case "sent":
                history.sent.add(Record(*event))
            case "seen":
                history.seen.append(Seen(Position(*event[0]), Record(*event[1]), event[2]))
            case "transaction":
                history.transactions[event[0]] = Transaction(*event)
            case "commit":
                history.commits.append(Commit(*event))
            case "replay":
                history.replays += 1
            case _:
                history.violations.append(event)
    return history
