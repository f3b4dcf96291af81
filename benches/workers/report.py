"""The readings as Markdown."""
import statistics
from collections.abc import Iterator, Sequence

from ..comparison.processes import Reading
from ..readings import number
from .load import Load
from .rows import CLIENTS, ROWS

CAPTIONS = {
    "jobs": "good jobs",
    "runs": "runs per job",
    "repeated": "repeated runs",
    "lost_attempts": "lost attempts",
    "not_done": "never done",
    "crashes": "crashes",
    "good_letters": "good dead letters",
    "poison_letters": "poison dead letters",
    "seconds": "time, s",
    "working_seconds": "from the first job, s",
    "ratio": "to Kafka",
    "kills": "kills",
    "shortest_pause": "shortest pause, s",
    "longest_pause": "longest pause, s",
}


class Report:
    def __init__(self) -> None:
        # The inner keys are systems.
        self.readings: dict[Load, dict[str, Reading]] = {}
        self.rates: dict[tuple[str, int], dict[str, list[float]]] = {}

    def render(self) -> str:
        parts = ["Kafka's figures are in parentheses. The ratio to Kafka divides the times from the first job."] if self.readings else []
        for name, row in ROWS.items():
            loads = sorted((load for load in self.readings if load.row == name), key=lambda load: (CLIENTS.index(load.client), load.workers))
            if lines := [[load.client, str(load.workers), *(self.cell(load, figure) for figure in row.figures)] for load in loads]:
                parts += [f"### {row.title} (`{name}`)", table(["Client", "Workers", *(CAPTIONS[figure] for figure in row.figures)], lines)]
        if lines := [[f"`{name}`", str(workers), *rate_cells(rates)] for (name, workers), rates in self.rates.items()]:
            parts += ["### One job at a time", table(["Row", "Workers", "Flotilla, jobs/s", "NATS, jobs/s", "to NATS"], lines)]
        return "\n\n".join([*parts, *self.incomplete("flotilla"), *self.incomplete("kafka")])

    def incomplete(self, system: str) -> Iterator[str]:
        for load, readings in self.readings.items():
            if (reading := readings.get(system)) and (reading["not_done"] or reading.get("undrained")):
                yield (f"{system.title()} has not finished `{load.row}` with {load.workers} workers of {load.client}: "
                       f"{reading['not_done']} good jobs were never done.")

    def cell(self, load: Load, figure: str) -> str:
        if figure == "ratio":
            return self.ratio(load)
        ours = format_figure(self.readings[load].get("flotilla", {}), figure)
        theirs = format_figure(self.readings[load].get("kafka", {}), figure)
        return f"{ours} ({theirs})" if theirs else ours

    def ratio(self, load: Load) -> str:
        """A library is compared with the fastest of Kafka's clients."""
        peers = [load] if load.is_share_group else [peer for peer in self.readings if (peer.row, peer.workers) == (load.row, load.workers)]
        ours = self.readings[load].get("flotilla", {}).get("working_seconds")
        theirs = [seconds for peer in peers if (seconds := self.readings[peer].get("kafka", {}).get("working_seconds"))]
        return f"**{ours / min(theirs):.2f}**" if ours and theirs else ""


def format_figure(reading: Reading, figure: str) -> str:
    if figure == "runs" and reading:
        # With three decimals, a single repetition shows.
        return f"{1 + reading['repeated'] / reading['jobs']:.3f}"
    if (value := reading.get(figure)) is None:
        return ""
    return f"{value:,}" if isinstance(value, int) else f"{value:.1f}"


def rate_cells(rates: dict[str, list[float]]) -> list[str]:
    ours = rates.get("flotilla")
    theirs = rates.get("nats")
    spreads = [f"{number(statistics.median(runs))} ({number(min(runs))} to {number(max(runs))})" if runs else "" for runs in (ours, theirs)]
    return [*spreads, f"**{statistics.median(ours) / statistics.median(theirs):.2f}**" if ours and theirs else ""]


def table(header: Sequence[str], lines: Sequence[Sequence[str]]) -> str:
    return "\n".join(f"| {' | '.join(line)} |" for line in (header, ["---"] * len(header), *lines))
