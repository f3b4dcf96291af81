"""Decides when a warm-up and a measurement end. The rules are the same for each system."""
import enum
from collections.abc import Sequence
from dataclasses import dataclass

AGREEING_WINDOWS = 3
TOLERANCE = 0.1
# All JVMs of a run together. With more, their code still changes, even if the rate does not.
COMPILING_CORES_MAX = 0.05
# The default of storage.journal_bytes_max.
JOURNAL_BYTES = 2**30


@dataclass(frozen=True)
class Window:
    seconds: float
    # Those that were acknowledged.
    records: int
    # Of all nodes.
    cpu_seconds: float
    # Of the just-in-time compilers of the nodes and the client.
    compiling_seconds: float
    # At the start of the window. Always true for a system without a journal.
    is_journal_full: bool
    # Whether a load with a fixed rate still has to catch up.
    has_backlog: bool


@dataclass(frozen=True)
class Method:
    window_seconds: int = 10
    # A JVM can stay on a plateau for a minute before it reaches its rate.
    warm_up_seconds_min: float = 120
    warm_up_seconds_max: float = 300
    # A load that has not filled the journal by then fails.
    filling_seconds_max: float = 900
    needs_full_journal: bool = True
    measured_seconds_min: float = 60
    # Sealing comes in bursts, so a measurement takes as many bytes as the journal holds.
    measured_bytes_min: int = JOURNAL_BYTES
    measured_seconds_max: float = 300


VALID = Method()
# Shows that a row runs. Its figures mean nothing.
QUICK = Method(window_seconds=2, warm_up_seconds_min=6, warm_up_seconds_max=10, needs_full_journal=False, measured_seconds_min=6,
               measured_bytes_min=0)


class WarmUp(enum.Enum):
    CONTINUES = enum.auto()
    SETTLED = enum.auto()
    # The measurement begins all the same, and is marked.
    UNSETTLED = enum.auto()
    JOURNAL_NOT_FULL = enum.auto()


def judge_warm_up(windows: Sequence[Window], method: Method) -> WarmUp:
    seconds = duration(windows)
    last = windows[-AGREEING_WINDOWS:]
    if seconds < method.warm_up_seconds_min or len(last) < AGREEING_WINDOWS:
        return WarmUp.CONTINUES
    if method.needs_full_journal and not all(window.is_journal_full for window in last):
        return WarmUp.CONTINUES if seconds < method.filling_seconds_max else WarmUp.JOURNAL_NOT_FULL
    if are_steady(last):
        return WarmUp.SETTLED
    return WarmUp.CONTINUES if seconds < method.warm_up_seconds_max else WarmUp.UNSETTLED


def are_steady(windows: Sequence[Window]) -> bool:
    """A load with a fixed rate has that rate from the start, so the cost of a record must agree too."""
    if any(not window.records or window.has_backlog for window in windows):
        return False
    if any(window.compiling_seconds > COMPILING_CORES_MAX * window.seconds for window in windows):
        return False
    rates = [window.records / window.seconds for window in windows]
    costs = [window.cpu_seconds / window.records for window in windows]
    return agree(rates) and agree(costs)


def agree(values: Sequence[float]) -> bool:
    return max(values) <= (1 + TOLERANCE) * min(values)


def is_measured(windows: Sequence[Window], record_bytes: int, method: Method) -> bool:
    seconds = duration(windows)
    has_enough_bytes = record_bytes * sum(window.records for window in windows) >= method.measured_bytes_min
    return seconds >= method.measured_seconds_max or (seconds >= method.measured_seconds_min and has_enough_bytes)


def duration(windows: Sequence[Window]) -> float:
    return sum(window.seconds for window in windows)
