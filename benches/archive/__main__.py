"""Measures continuous backup and tiered storage, and prints a table. Exits with 1 if a row has no result."""
import argparse
import dataclasses
import signal
import sys
import tempfile
import time
from pathlib import Path

from benches.comparison import machine
from benches.comparison.processes import RunError

from . import large, produce, quiet
from .figures import Figure, table
from .options import Options
from .seaweed import seaweed

# Each part has a new store and new nodes.
PARTS = {("produce",): produce.measure, ("requests",): quiet.measure, ("memory", "replay", "join", "restore"): large.measure}
ROWS = [row for rows in PARTS for row in rows]


def main() -> int:
    options = parse_options()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    print(f"{machine.describe(Path(tempfile.gettempdir()))}; {machine.busy_cores(1):.1f} processors were busy before the run", flush=True)
    figures, status, begin = [], 0, time.monotonic()
    for rows, measure in PARTS.items():
        if not (selected := ", ".join(row for row in rows if row in options.rows)):
            continue
        try:
            with tempfile.TemporaryDirectory(prefix="flotilla-archive-") as directory, seaweed(Path(directory, "store")) as store:
                for figure in measure(options, store, Path(directory)):
                    print(f"{time.monotonic() - begin:4.0f} s  {figure.title}: {figure.measured}", file=sys.stderr)
                    figures.append(figure)
        except (RunError, OSError) as error:
            print(f"{selected} FAILED: {error}", file=sys.stderr)
            figures.append(Figure(selected, "FAILED"))
            status = 1
    print(table(figures))
    return status


def parse_options() -> Options:
    parser = argparse.ArgumentParser("python3 -m benches.archive", description=__doc__)
    parser.add_argument("binary", type=lambda path: Path(path).resolve(), help="the program flotilla")
    parser.add_argument("--rows", nargs="+", choices=ROWS, default=ROWS, metavar="ROW", help=f"{', '.join(ROWS)} (default: all)")
    for field in dataclasses.fields(Options):
        if field.metadata:
            parser.add_argument(f"--{field.name.replace('_', '-')}", type=positive, default=field.default, metavar="N",
                                help=f"{field.metadata['help']} (default: {field.default})")
    return Options(**vars(parser.parse_args()))


def positive(text: str) -> int:
    if int(text) < 1:
        raise ValueError(text)
    return int(text)


if __name__ == "__main__":
    sys.exit(main())
