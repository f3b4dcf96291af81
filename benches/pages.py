"""Writes results into the documentation: the tables of docs/benchmarks.md, and the headline of the README."""
import re
from pathlib import Path

from . import readings, tables
from .comparison.tools import BENCHES
from .readings import Results, are_level

# The readings behind the published figures.
PUBLISHED = BENCHES / "compare.json"
BEGIN, END = "<!-- Written by `make compare`. -->", "<!-- End of the written part. -->"
HEADLINES = (
    ("java-1kib", "rate", "Throughput of Kafka's Java producer"),
    ("kcat-replay", "rate", "Throughput of a replay by librdkafka"),
    ("steady-20k", "p99", "p99 latency at 20,000 records per second"),
    ("single", "p50", "Latency of one record at a time"),
)


def publish(files: list[Path], *, replaces_all: bool) -> None:
    published = {} if replaces_all or not PUBLISHED.exists() else readings.load([PUBLISHED])
    merged = with_rows_replaced(published, readings.load(files))
    readings.save(merged, PUBLISHED)
    replace_part(BENCHES.parent / "docs/benchmarks.md", tables.render(merged))
    replace_part(BENCHES.parent / "README.md", headline(merged))


def with_rows_replaced(published: Results, measured: Results) -> Results:
    """A row keeps none of its earlier columns, because their ratios would compare different runs or machines."""
    rows = {series.row for series in measured.values()}
    return measured | {key: series for key, series in published.items() if series.row not in rows}


def headline(merged: Results) -> str:
    lines = []
    for row, figure, subject in HEADLINES:
        ours, theirs = (merged[row, system].spread(figure) if (row, system) in merged else None for system in ("flotilla", "kafka"))
        if ours and theirs:
            relation = "level with" if are_level(ours, theirs) else f"{ours.median / theirs.median:.2f} times"
            lines.append(f"- {subject}: {relation} that of {merged[row, 'kafka'].label}.")
    if not lines:
        return "No comparison with Kafka is published at present."
    lines += ["", "Three nodes of each system and the clients share one machine. Kafka has its defaults, and does not sync."]
    return "\n".join(lines)


def replace_part(page: Path, text: str) -> None:
    content, count = re.subn(f"{re.escape(BEGIN)}.*{re.escape(END)}", lambda _: f"{BEGIN}\n\n{text}\n\n{END}", page.read_text(),
                             flags=re.DOTALL)
    if not count:
        raise SystemExit(f"{page} lacks the lines {BEGIN} and {END}")
    page.write_text(content)
