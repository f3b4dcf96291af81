"""What writers were told, what the surviving cluster has, and which of its gaps were named."""
from dataclasses import dataclass, field


@dataclass(frozen=True)
class Write:
    """An acknowledged record. The times are seconds since 1970."""

    side: str
    value: str
    partition: int
    offset: int
    sent_at: float
    acknowledged_at: float


@dataclass(frozen=True)
class NamedRange:
    """Offsets that a command or an error has called unreadable. Both ends are inclusive."""

    partition: int
    first: int
    last: int


@dataclass
class History:
    is_handover: bool
    writes: list[Write] = field(default_factory=list)
    # The side that accepts writes at the end, and its values by partition and offset.
    survivor: str = ""
    records: dict[tuple[int, int], str] = field(default_factory=dict)
    named: list[NamedRange] = field(default_factory=list)
    # After a failover: the time that the promotion has printed, and the values that `standby lost-records` has saved.
    point_at: float = 0
    saved: set[str] = field(default_factory=set)
