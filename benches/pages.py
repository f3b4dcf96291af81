"""Writes results into the documentation: the tables of docs/benchmarks.md, and the headline of the README."""
import re
from pathlib import Path

from . import readings, tables
from .comparison.processes import RunError
from .comparison.tools import BENCHES
from .readings import Results
from .rows import ROWS

# The readings behind the published figures.
PUBLISHED = BENCHES / "compare.json"
BEGIN, END = "<!-- Written by `make compare`. -->", "<!-- End of the written part. -->"
NO_COMPARISON = "No comparison of throughput or latency with Kafka is published at present."
# Row, figure and caption.
HEADLINES = (
    ("keyed-full", "rate", "Full speed, 12 partitions: records/s"),
    ("keyed-full", "cpu", "CPU per record, µs"),
    ("keyed-full", "written", "bytes written to the disk per byte"),
    ("keyed-10k", "p50", "10,000 records/s, 100 partitions: p50, ms"),
    ("keyed-10k", "p99", "p99, ms"),
    ("keyed-10k", "cpu", "CPU per record, µs"),
    ("keyed-10k", "written", "bytes written to the disk per byte"),
)
HEADLINE_CONDITIONS = """Ten Java producers write records of 1 KiB with keys. Three nodes are 2 ms apart, with TLS and authentication, and share one small machine
with the clients, so latencies include waiting for its cores. Each system is measured after minutes of the same load. Flotilla syncs before it
acknowledges, and Kafka does not."""


def publish(files: list[Path], *, replaces_all: bool) -> None:
    published = {} if replaces_all or not PUBLISHED.exists() else readings.load([PUBLISHED])
    merged = with_rows_replaced(published, readings.load(files))
    check_publishable(merged)
    readings.save(merged, PUBLISHED)
    has_kafka = any(series.column == "kafka" for series in merged.values())
    replace_part(BENCHES.parent / "docs/benchmarks.md", ("" if has_kafka else f"{NO_COMPARISON}\n\n") + tables.render(merged))
    replace_part(BENCHES.parent / "README.md", headline(merged))


def check_publishable(results: Results) -> None:
    allowed = {(row.name, column) for row in ROWS if row.is_publishable for column in row.columns}
    for key, series in results.items():
        if key not in allowed or series.origin.is_quick:
            raise RunError(f"`{series.row}` of {series.label} cannot be published: its runs are too short, or the row no longer exists")


def with_rows_replaced(published: Results, measured: Results) -> Results:
    """A row keeps none of its earlier columns, because their ratios would compare different runs or machines."""
    rows = {series.row for series in measured.values()}
    return measured | {key: series for key, series in published.items() if series.row not in rows}


def headline(results: Results) -> str:
    lines = []
    for row, figure, caption in HEADLINES:
        if (ours := results.get((row, "flotilla"))) and (theirs := results.get((row, "kafka"))):
            header = f"| | {ours.label} | {theirs.label} |"
            lines.append(f"| {caption} | {tables.median_cell(ours, figure)} | {tables.median_cell(theirs, figure)} |")
    if not lines:
        return NO_COMPARISON
    return "\n".join([HEADLINE_CONDITIONS, "", header, "|---|---|---|", *lines])


def replace_part(page: Path, text: str) -> None:
    content, count = re.subn(f"{re.escape(BEGIN)}.*{re.escape(END)}", lambda _: f"{BEGIN}\n\n{text}\n\n{END}", page.read_text(),
                             flags=re.DOTALL)
    if not count:
        raise SystemExit(f"{page} lacks the lines {BEGIN} and {END}")
    page.write_text(content)
