"""Compares what the clients were given, what was acknowledged, and what each group has read."""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple


class Record(NamedTuple):
    key: str
    value: str


class StoredRecord(NamedTuple):
    partition: int
    offset: int
    record: Record


class History(NamedTuple):
    """Of one client, each in its order."""

    given: Sequence[Record]
    acknowledged: Sequence[StoredRecord]
    read: Sequence[StoredRecord]


def parse(output: str, verb: str) -> list[StoredRecord]:
    """Ignores an incomplete last line."""
    lines = (line.split(" ") for line in output.split("\n")[:-1] if line.startswith(f"{verb} "))
    return [StoredRecord(int(partition), int(offset), Record(key, value)) for _, partition, offset, key, value in lines]


def violations(histories: Mapping[str, History], stored_count: int) -> list[str]:
    acknowledged = {stored for history in histories.values() for stored in history.acknowledged}
    found = []
    if stored_count != len(acknowledged):
        found.append(f"the topic has {stored_count} records, but {len(acknowledged)} were acknowledged")
    for client, history in histories.items():
        given = Counter(history.given)
        written = Counter(stored.record for stored in history.acknowledged)
        kinds: dict[str, Sequence[object]] = {
            "were not acknowledged": list(given - written),
            "were acknowledged twice, or altered": list(written - given),
            "were stored out of the order of their key": _reordered_writes(history),
            "were not read at their acknowledged offset": sorted(acknowledged - set(history.read)),
            "were read, but not acknowledged at that offset": sorted(set(history.read) - acknowledged),
            "were read out of order": _reordered_reads(history.read),
        }
        found += [f"{client}: {len(records)} records {kind}, such as {records[0]}" for kind, records in kinds.items() if records]
    return found


def _reordered_writes(history: History) -> list[StoredRecord]:
    stored_as = {stored.record: stored for stored in history.acknowledged}
    last_of_key: dict[str, StoredRecord] = {}
    reordered = []
    for stored in (stored_as[record] for record in history.given if record in stored_as):
        last = last_of_key.get(stored.record.key)
        if last and (last.partition != stored.partition or last.offset >= stored.offset):
            reordered.append(stored)
        last_of_key[stored.record.key] = stored
    return reordered


def _reordered_reads(read: Iterable[StoredRecord]) -> list[StoredRecord]:
    next_offsets = Counter[int]()
    reordered = []
    # A consumer may read a record again after a rebalance.
    for stored in dict.fromkeys(read):
        if stored.offset != next_offsets[stored.partition]:
            reordered.append(stored)
        next_offsets[stored.partition] = stored.offset + 1
    return reordered
