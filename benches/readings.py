"""The readings of all runs, as they are stored in JSON."""
import dataclasses
import json
import statistics
from collections.abc import Iterable
from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple

from .comparison.processes import Reading


@dataclass(frozen=True)
class Origin:
    commit: str
    profile: str
    machine: str
    date: str
    is_quick: bool = False


class Spread(NamedTuple):
    median: float
    least: float
    greatest: float


@dataclass
class Series:
    """The runs of one system in one row."""

    row: str
    title: str
    column: str
    label: str
    origin: Origin
    readings: list[Reading] = field(default_factory=list)
    # The share of the processors' time that the host of a virtual machine has taken during the row.
    steal: float = 0
    # The median use of the processors just before the runs of the row.
    background_cores: float = 0
    error: str = ""

    def values(self, figure: str) -> list[float]:
        return [reading[figure] for reading in self.readings if figure in reading]

    def unsettled_runs(self) -> int:
        """Those of a sustained load whose warm-up has ended at its time limit."""
        return round(sum(self.values("unsettled")))

    def spread(self, figure: str) -> Spread | None:
        """The runs before a failure do not count, as they would flatter the system."""
        values = self.values(figure)
        return Spread(statistics.median(values), min(values), max(values)) if values and not self.error else None


# By row and column.
Results = dict[tuple[str, str], Series]


def load(files: Iterable[Path]) -> Results:
    """A series in a later file replaces the one in an earlier file."""
    stored = (series for file in files for series in json.loads(file.read_text()))
    return {(series["row"], series["column"]): Series(**series | {"origin": Origin(**series["origin"])}) for series in stored}


def save(results: Results, file: Path) -> None:
    file.parent.mkdir(parents=True, exist_ok=True)
    lines = ",\n".join(json.dumps(dataclasses.asdict(series)) for series in results.values())
    file.write_text(f"[\n{lines}\n]\n")


def are_level(first: Spread, second: Spread) -> bool:
    """Whether the ranges overlap, so that the runs do not show a difference."""
    return first.least <= second.greatest and second.least <= first.greatest


def number(value: float) -> str:
    """With three significant digits."""
    rounded = float(f"{value:.3g}")
    return f"{rounded:,.0f}" if abs(rounded) >= 100 else f"{rounded:#.3g}"
