"""Lets the systems of a row take turns."""
import contextlib
import dataclasses
import itertools
import statistics
import sys
import time
from collections.abc import Callable

from tests.deployment import DeploymentError

from .comparison import machine
from .comparison.processes import RunError
from .comparison.session import Session
from .readings import Origin, Series, number
from .rows import Row


def measure(session: Session, row: Row, origin: Origin, on_reading: Callable[[Series], None]) -> None:
    """A system that fails leaves the row, and the others go on."""
    title = row.title.format(**dataclasses.asdict(session.options))
    if row.is_driven and session.options.driver_options:
        title += f", with `{' '.join(session.options.driver_options)}`"
    print(f"{row.name}: {title}", file=sys.stderr, flush=True)
    began, (_, stolen_before, total_before) = time.monotonic(), machine.ticks()
    session.background_cores.clear()
    all_series = [Series(row.name, title, column, session.label(column), origin) for column in row.columns]
    with contextlib.ExitStack() as stack:
        active = [(series, stack.enter_context(contextlib.closing(row.load(session, series.column)))) for series in all_series]
        for turn in itertools.count() if row.is_driven else range(session.options.runs):
            if not active:
                break
            for series, readings in active[::-1] if turn % 2 else active[:]:
                try:
                    if (reading := next(readings, None)) is None:
                        active.remove((series, readings))
                        continue
                except (RunError, DeploymentError, OSError) as error:
                    series.error = str(error)
                    progress = f"FAILED: {error}"
                else:
                    series.readings.append({name: float(f"{value:.6g}") for name, value in reading.items()})
                    progress = ", ".join(f"{name} {number(reading[name])}" for name in row.figures or reading if name in reading)
                # The driver has printed its own progress.
                if not row.is_driven or series.error:
                    print(f"  run {turn + 1} {series.column:12} {progress}", file=sys.stderr, flush=True)
                _, stolen, total = machine.ticks()
                series.steal = round((stolen - stolen_before) / max(1, total - total_before), 3)
                series.background_cores = round(statistics.median(session.background_cores or [0]), 2)
                on_reading(series)
    print(f"  {time.monotonic() - began:.0f} s", file=sys.stderr, flush=True)
