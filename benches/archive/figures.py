"""Results and their table."""
import statistics
from collections.abc import Sequence
from typing import NamedTuple


class Figure(NamedTuple):
    title: str
    measured: str
    required: str = ""
    aim: str = ""


def spread(values: Sequence[float], digits: int = 0) -> str:
    """The median and the range."""
    return f"{statistics.median(values):,.{digits}f} ({min(values):,.{digits}f} to {max(values):,.{digits}f})"


def table(figures: Sequence[Figure]) -> str:
    rows = [Figure("", "Measured", "Threshold", "Target"), *figures]
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    rows.insert(1, Figure(*("-" * width for width in widths)))
    return "\n".join(f"| {' | '.join(map(str.ljust, row, widths))} |" for row in rows)
