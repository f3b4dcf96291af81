"""The results as Markdown."""
from collections.abc import Iterable

from .comparison.session import QUIET_CORES, SYSTEMS
from .readings import Results, Series, are_level, number
from .rows import (
    BUILDS,
    FIGURES,
    LOOPBACK,
    REFERENCE,
    ROWS,
    RUN_FACTS,
    SCALING,
    SECTIONS,
    THREADS,
    Row,
)

STEAL_MIN = 0.01
INTRODUCTIONS = {
    REFERENCE: "Three hosts are 2 ms apart, and the clients are on a fourth. Both systems use TLS, authentication and access rules.",
    LOOPBACK: "Without delay, TLS or authentication. The records have no keys, so the batches are full.",
    BUILDS: "`make build` takes less time than the build of a release, because it optimises less. Both binaries have the same source.",
    SCALING: "Here, a bold number is the tenfold figure divided by the other. A cost per record or partition is linear if it is about 1.",
    THREADS: "The share of the busiest thread of each name, on the busiest node. A thread with 25 % would be the limit on a node with "
             "four cores, unless it belongs to a pool that grows with the cores.",
}


def render(results: Results) -> str:
    parts = [origins(results)]
    if any(series.origin.is_quick for series in results.values()):
        parts.insert(0, "**NOT VALID: these figures are from quick runs.**")
    for section in SECTIONS:
        if rows := [row for row in ROWS if row.section == section and series_of(results, row)]:
            parts += [f"### {section}", INTRODUCTIONS.get(section, ""), table(results, rows)]
    return "\n\n".join(filter(None, parts))


def origins(results: Results) -> str:
    groups: dict[tuple[str, str, str], list[Series]] = {}
    for series in results.values():
        groups.setdefault((series.origin.commit, series.origin.profile, series.origin.machine), []).append(series)
    lines = []
    for (commit, profile, machine), group in groups.items():
        subject = "Measured" if len(groups) == 1 else f"The rows {row_names(group)} were measured"
        lines.append(f"{subject} on {max(series.origin.date for series in group)} with commit `{commit}`, build profile `{profile}`.")
        lines.append(f"All nodes and clients share one machine: {machine}.")
    if stolen := [series for series in results.values() if series.steal >= STEAL_MIN]:
        most = max(series.steal for series in stolen)
        lines.append(f"The host took up to {100 * most:.0f} % of the CPU time (steal time) during {row_names(stolen)}.")
    if busy := [series for series in results.values() if series.background_cores >= QUIET_CORES]:
        most = max(series.background_cores for series in busy)
        lines.append(f"Up to {most:.1f} cores were still busy at the start of the runs of {row_names(busy)}.")
    lines.append("Each figure is the median of its runs, with their range. A bold number is the median of Flotilla divided by that figure.")
    lines.append('If the two ranges overlap, the runs show no difference, and the result is "level".')
    return "\n".join(lines)


def row_names(group: Iterable[Series]) -> str:
    return ", ".join(dict.fromkeys(f"`{series.row}`" for series in group))


def series_of(results: Results, row: Row) -> list[Series]:
    return [results[row.name, column] for column in row.columns if (row.name, column) in results]


def table(results: Results, rows: list[Row]) -> str:
    labels = {series.column: series.label for row in rows for series in series_of(results, row)}
    columns = sorted(labels, key=lambda column: SYSTEMS.index(column) if column in SYSTEMS else 0)
    lines = [["Load", "Figure", *(labels[column] for column in columns)], ["---"] * (2 + len(columns))]
    for row in rows:
        measured = series_of(results, row)
        runs = max(len(series.readings) for series in measured)
        count = f"{runs} {'sample' if row.is_driven else 'run'}{'' if runs == 1 else 's'}"
        title = f"{measured[0].title} (`{row.name}`, {'up to ' if row.is_driven and runs > 1 else ''}{count})"
        found = dict.fromkeys(name for series in measured for reading in series.readings for name in reading)
        for figure in row.figures or found or [""]:
            lines.append([title, FIGURES.get(figure, figure), *(cell(results, row, column, figure) for column in columns)])
            title = ""
    return "\n".join(f"| {' | '.join(line)} |" for line in lines)


def median_cell(series: Series, figure: str) -> str:
    if not (spread := series.spread(figure)):
        return "failed"
    return number(spread.median) + (" (not settled)" if series.unsettled_runs() else "")


def cell(results: Results, row: Row, column: str, figure: str) -> str:
    series = results.get((row.name, column))
    if not series or not (spread := series.spread(figure)):
        return "failed" if series and series.error else ""
    median, least, greatest = spread
    text = number(median) + (f" ({number(least)} to {number(greatest)})" if len(series.values(figure)) > 1 else "")
    if figure in ("rate", "warm_up") and (unsettled := series.unsettled_runs()):
        text += f", not settled in {unsettled} of {len(series.readings)} runs"
    first = results.get((row.name, row.columns[0]))
    if row.section == THREADS or figure in RUN_FACTS or series is first or not first or not (reference := first.spread(figure)):
        return text
    dividend, divisor = (median, reference.median) if row.section == SCALING else (reference.median, median)
    if not divisor:
        return text
    quotient = f"{dividend / divisor:.2f}"
    return f"{text} **level ({quotient})**" if are_level(spread, reference) else f"{text} **{quotient}**"
