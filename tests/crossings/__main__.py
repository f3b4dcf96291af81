"""Checks each cell of docs/internals/crossings.md with real nodes."""

import argparse
import shutil
import signal
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from . import waiting
from .column import Column
from .events import EVENTS
from .postgres import Postgres
from .rows import ROWS
from .table import UNAFFECTED, Cell, read_table


def main() -> int:
    arguments = parse_arguments()
    waiting.TIMEOUT_SECONDS = arguments.timeout
    columns = select_columns(arguments.row, arguments.column)
    signal.signal(signal.SIGTERM, signal.default_int_handler)

    started = time.monotonic()
    directory = Path(tempfile.mkdtemp(prefix="crossings-"))
    postgres = Postgres()
    with postgres.running(directory / "postgres.log"), ThreadPoolExecutor(arguments.jobs) as pool:
        try:
            list(pool.map(lambda column: run(column, arguments.binary.resolve(), postgres, directory), columns))
        finally:
            waiting.interrupted.set()

    cells = sum(len(column.expected) for column in columns)
    failed = sum(len(column.failures) for column in columns)
    print(f"crossings: {cells - failed} of {cells} cells passed in {time.monotonic() - started:.0f} s")
    if failed:
        return 1
    shutil.rmtree(directory)
    return 0


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python3 -m tests.crossings", description=__doc__)
    parser.add_argument("binary", type=Path, help="the program flotilla")
    parser.add_argument("--row", default="", help="only the rows whose title contains this text")
    parser.add_argument("--column", default="", help="only the columns whose title contains this text")
    parser.add_argument("--jobs", type=int, default=2, help="columns that run at the same time; some leave a node only seconds to act")
    parser.add_argument("--timeout", type=float, default=waiting.TIMEOUT_SECONDS, help="seconds to wait for each condition")
    return parser.parse_args()


def select_columns(row_filter: str, column_filter: str) -> list[Column]:
    table = read_table((row.title for row in ROWS), (event.title for event in EVENTS))
    rows = [row for row in ROWS if row_filter.lower() in row.title.lower()]
    columns = []
    for event in EVENTS:
        outcomes = {row: table[Cell(row.title, event.title)] for row in rows}
        expected = {row: outcome for row, outcome in outcomes.items() if outcome != UNAFFECTED}
        if expected and column_filter.lower() in event.title.lower():
            columns.append(Column(event, expected))
    if not columns:
        raise SystemExit("no cell matches --row and --column")
    return columns


def run(column: Column, binary: Path, postgres: Postgres, directory: Path) -> None:
    logs = directory / column.event.__name__
    column.run(binary, postgres, logs)
    if not column.failures:
        shutil.rmtree(logs)
        return
    lines = [f"FAILED {Cell(row.title, column.event.title)}: {reason}" for row, reason in column.failures.items()]
    print("\n".join([*lines, f"  logs: {logs}"]), flush=True)


if __name__ == "__main__":
    sys.exit(main())
