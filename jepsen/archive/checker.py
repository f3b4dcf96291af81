"""Compares a restored cluster with the previous restore and the history since then. Each violation begins with its kind."""
from collections import Counter
from collections.abc import Iterator

from .history import GROUP, PARTITIONS, PLAIN, PRODUCERS, Contents, History, Position


def violations(before: Contents, history: History, after: Contents) -> Iterator[str]:
    yield from history.violations
    yield from check_records(before, history, after)
    yield from check_gaps(before, after)
    for producer in PRODUCERS:
        yield from check_transactions(producer, before, history, after)
    yield from check_offsets(before, after)


def loss_times(history: History, after: Contents) -> list[float]:
    """When each missing record, transaction and commit of the group was acknowledged."""
    keys = {record.key for record in after.records.values()}
    records = {seen.record.key: seen.time for seen in reversed(history.seen) if seen.position.topic == PLAIN}
    records |= {f"{one.name}/0": one.time for one in history.transactions.values() if one.outcome == "committed"}
    commits = [one.time for one in history.commits if one.offset > after.offsets.get((GROUP, one.partition), 0)]
    return [time for key, time in records.items() if key not in keys] + commits


def check_records(before: Contents, history: History, after: Contents) -> Iterator[str]:
    """Every record was sent, is stored once, and has always had one offset."""
    sent = history.sent | set(before.records.values())
    records, positions = dict(before.records), {record: position for position, record in before.records.items()}
    observed = [(seen.position, seen.record) for seen in history.seen]
    for when, found in ("under load", observed), ("after the restore", list(after.records.items())):
        for position, record in found:
            if record not in sent:
                yield f"wrong bytes: {position} has {record} {when}, which no producer has sent"
            elif records.setdefault(position, record) != record:
                yield f"wrong offset: {position} has {record.key} {when}, and had {records[position].key}"
            elif positions.setdefault(record, position) != position:
                yield f"wrong offset: {record.key} is at {position} {when}, and was at {positions[record]}"


def check_gaps(before: Contents, after: Contents) -> Iterator[str]:
    """Only the end of a partition may be lost, and nothing that an earlier restore had."""
    expected = {Position(PLAIN, partition, offset) for partition, end in after.ends.items() for offset in range(end)}
    for position in sorted((expected | before.records.keys()) - after.records.keys()):
        yield f"gap: {position} is missing"


def check_transactions(producer: str, before: Contents, history: History, after: Contents) -> Iterator[str]:
    """The restored transactions of a producer are its first committed ones, and its group has the offset of the last of them."""
    counts = Counter(record.key.partition("/")[0] for record in after.records.values())
    expected, lost = before.offsets.get((producer, 0)), None
    for transaction in (one for one in history.transactions.values() if one.producer == producer):
        name = transaction.name
        if not counts[name]:
            lost = name if transaction.outcome == "committed" else lost
        elif transaction.outcome in ("open", "aborted"):
            yield f"aborted record: transaction {name} is visible, and was {transaction.outcome}"
        else:
            expected = transaction.offset
            if counts[name] != len(PARTITIONS):
                yield f"torn transaction: {name} has {counts[name]} of {len(PARTITIONS)} records"
            if lost:
                yield f"gap: transaction {lost} is missing before {name}"
    if (found := after.offsets.get((producer, 0))) != expected:
        yield f"torn transaction: group {producer} has offset {found}, but its last restored transaction has committed {expected}"


def check_offsets(before: Contents, after: Contents) -> Iterator[str]:
    for (group, partition), offset in after.offsets.items():
        if offset > after.ends[partition]:
            yield f"offset ahead: group {group} has {offset} in {PLAIN}/{partition}, which ends at {after.ends[partition]}"
    for key, offset in before.offsets.items():
        if after.offsets.get(key, 0) < offset:
            yield f"offset lost: {key} has {after.offsets.get(key)}, and had {offset} after the previous restore"
