"""Judges the history of one takeover."""
from .history import History, Write


def missing(history: History) -> list[Write]:
    return [write for write in history.writes if history.records.get((write.partition, write.offset)) != write.value]


def violations(history: History) -> list[str]:
    if history.is_handover:
        return [*(f"loss: {write}" for write in missing(history)), *_two_writers(history)]
    return [f"unnamed loss: {write}" for write in missing(history) if not _is_named(history, write)]


def _two_writers(history: History) -> list[str]:
    """The writes that were sent to the primary after the standby had acknowledged one."""
    first = min((write.acknowledged_at for write in history.writes if write.side == "standby"), default=None)
    if first is None:
        return []
    return [f"two writers: {write}" for write in history.writes if write.side == "primary" and write.sent_at > first]


def _is_named(history: History, write: Write) -> bool:
    if write.side == history.survivor:
        return False
    is_after_point = write.acknowledged_at >= history.point_at and write.value in history.saved
    return is_after_point or any(one.partition == write.partition and one.first <= write.offset <= one.last for one in history.named)
