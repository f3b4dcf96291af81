"""Compares the last month with an early one."""

import statistics
from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum

from .step import MONTHS

BASE_MONTH = 3
GROWTH_MAX = 1.15
# The positions of nodes in a sample. Kills hide leaks, so the node without them is also judged alone.
SCOPES = {"node 1": slice(1), "all nodes": slice(None)}


class Figure(StrEnum):
    MEMORY = "memory, MiB"
    DISK = "disk, MiB"
    FILES = "files"
    SOCKETS = "sockets"
    IDLE_CPU = "idle processor time, to an empty node"
    METRICS = "/metrics, KiB"


@dataclass(frozen=True)
class Sample:
    month: int
    day: float
    # One for each node.
    values: dict[Figure, list[float]]


@dataclass(frozen=True)
class Comparison:
    figure: Figure
    scope: str
    # None if the month was not measured.
    base: float | None
    last: float | None

    @property
    def growth(self) -> float | None:
        # No figure of a running node is zero, unless its measurement is broken.
        return self.last / self.base if self.base and self.last else None

    @property
    def passes(self) -> bool:
        return self.growth is not None and self.growth <= GROWTH_MAX

    def __str__(self) -> str:
        subject = f"{self.figure} ({self.scope})"
        if self.growth is None:
            return f"{subject}: not measured in months {BASE_MONTH} and {MONTHS}"
        return f"{subject}: {self.growth:.2f} times month {BASE_MONTH}, from {self.base:.1f} to {self.last:.1f}"


def compare(samples: Sequence[Sample]) -> list[Comparison]:
    def median(figure: Figure, scope: str, month: int) -> float | None:
        values = [sum(sample.values[figure][SCOPES[scope]]) for sample in samples if sample.month == month]
        return statistics.median(values) if values else None

    return [Comparison(figure, scope, median(figure, scope, BASE_MONTH), median(figure, scope, MONTHS)) for figure in Figure for scope in SCOPES]
