"""Finds the violations in a history, and what it has not tested. Each violation begins with its kind."""
from collections import Counter
from collections.abc import Iterator

from .history import History, Record


def violations(history: History) -> list[str]:
    found = [*wrong_starts(history), *reused_offsets(history)]
    for node, records in history.final_reads.items():
        found += wrong_records(history, node, records)
    if len({frozenset(records) for records in history.final_reads.values()}) > 1:
        found.append("diverged: the nodes have different records at the end")
    return found


def wrong_starts(history: History) -> Iterator[str]:
    for start in history.starts:
        if start.expected not in (None, start.outcome):
            yield f"wrongly {start.outcome}: node {start.node} after {start.fault}"


def reused_offsets(history: History) -> Iterator[str]:
    """Needs no final read, so it also judges a run that has ended early."""
    first: dict[tuple[int, int], Record] = {}
    for record in history.acknowledged:
        if (earlier := first.setdefault((record.partition, record.offset), record)) != record:
            yield f"reused offset: {earlier} was acknowledged, but also {record}"


def wrong_records(history: History, node: int, records: list[Record]) -> Iterator[str]:
    present = set(records)
    counts = Counter(record.id for record in records)
    for record in history.acknowledged:
        if record not in present:
            yield f"{'moved' if record.id in counts else 'lost'}: node {node} lacks {record}"
    sent = set(history.sent)
    for record_id, count in counts.items():
        if count > 1:
            yield f"duplicate: node {node} has {record_id} {count} times"
        if record_id not in sent:
            yield f"never sent: node {node} has {record_id}"


def evidence(history: History) -> dict[str, int]:
    """A run proves something only if each of these has happened."""
    outcomes = Counter(start.outcome for start in history.starts)
    return {
        "acknowledged records": len(history.acknowledged),
        "starts": outcomes["started"],
        "refusals": outcomes["refused"],
        "interrupted moves": sum(history.interruptions),
        "final reads": len(history.final_reads),
    }
