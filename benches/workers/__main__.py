"""Measures workers of queues on the reference deployment, and prints tables. FLOTILLA_BIN names the binary. Needs root."""
import argparse
import contextlib
import dataclasses
import os
import signal
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

from tests.deployment import REFERENCE, Deployment, DeploymentError

from ..comparison import machine, tools
from ..comparison.processes import RunError
from . import single
from .cell import Cell
from .load import Load
from .programs import Programs
from .report import Report
from .rows import CLIENTS, ROWS, WARM_UP
from .systems import Flotilla, Kafka, QueueSystem
from .trial import Trial, note


def main() -> None:
    options = parse_options()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    report = Report()
    tools.CACHE.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=tools.CACHE) as scratch:
        directory = options.keep or Path(scratch)
        try:
            measure_jobs(options, directory, report)
            measure_rates(options, directory, report)
        except (RunError, DeploymentError) as error:
            sys.exit(f"error: {error}")
        finally:
            print(f"Measured on {time.strftime('%F')}: {machine.describe(Path(scratch))}.\n\n{report.render()}")
    if any(report.incomplete("flotilla")):
        sys.exit("error: Flotilla has not finished all jobs; use --keep to see the logs")


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python3 -m benches.workers", description=__doc__)
    choices = {"rows": [*ROWS, *single.ROWS], "clients": CLIENTS, "systems": ["flotilla", "kafka", "nats"], "workers": ["1", "2", "4", "16"]}
    for name, values in choices.items():
        parser.add_argument(f"--{name}", type=selection(values), default=values, help=f"default: {','.join(values)}")
    parser.add_argument("--job-ms", type=int, help="replaces the duration of the jobs")
    parser.add_argument("--warm-up-seconds", type=int, default=60, help="of Kafka; default: %(default)s")
    parser.add_argument("--drain-seconds", type=int, default=150, help="how long the jobs of a trial may take; default: %(default)s")
    parser.add_argument("--keep", type=lambda path: Path(path).resolve(), help="a new directory that keeps data, logs and the runs of all jobs")
    options = parser.parse_args()
    options.binary = Path(os.environ.get("FLOTILLA_BIN", "")).resolve()
    if not options.binary.is_file():
        parser.error("set FLOTILLA_BIN to the path of the binary")
    if options.keep and options.keep.exists():
        parser.error(f"{options.keep} exists: give --keep a new directory")
    return options


def selection(values: Sequence[str]) -> Callable[[str], list[str]]:
    def parse(text: str) -> list[str]:
        if unknown := set(text.split(",")) - set(values):
            raise argparse.ArgumentTypeError(f"unknown: {', '.join(sorted(unknown))}; values: {', '.join(values)}")
        return text.split(",")

    return parse


def selected_trials(options: argparse.Namespace, system: str) -> Iterator[list[Load]]:
    rows = [row for name, row in ROWS.items() if name in options.rows and system in row.systems]
    for trial in (trial for row in rows for trial in row.trials):
        loads = [dataclasses.replace(load, job_ms=load.job_ms if options.job_ms is None else options.job_ms) for load in trial
                 if load.client in options.clients and str(load.workers) in options.workers and (load.is_share_group or system == "flotilla")]
        if loads:
            yield loads


def measure_jobs(options: argparse.Namespace, directory: Path, report: Report) -> None:
    """One system runs at a time."""
    for name in options.systems:
        if not (trials := list(selected_trials(options, name))):
            continue
        programs = Programs({load.client for loads in trials for load in loads}, directory / "libraries", options.binary)
        with Deployment(options.binary, REFERENCE, directory / name) as deployment, deployment.clients.entered():
            note(f"starting {name}")
            system = Kafka(deployment) if name == "kafka" else Flotilla(deployment)
            system.start()
            if name == "kafka":
                with new_trial(system, WARM_UP, programs) as trial:
                    trial.begin_steady_load()
                    trial.feed_for(options.warm_up_seconds)
                    trial.flush()
                    trial.stop()
            for loads in trials:
                with new_trial(system, loads, programs) as trial:
                    ROWS[loads[0].row].script(trial)
                    trial.drain(options.drain_seconds)
                    for cell in trial.cells:
                        reading = cell.reading()
                        report.readings.setdefault(cell.load, {})[name] = reading
                        note(f"{cell.name}: {', '.join(f'{figure} {value:.4g}' for figure, value in reading.items() if value)}")


@contextlib.contextmanager
def new_trial(system: QueueSystem, loads: Sequence[Load], programs: Programs) -> Iterator[Trial]:
    """After a failure, its processes end with the deployment."""
    note(f"{loads[0].row}: {len(loads)} queues")
    cells = [Cell(load, system, programs) for load in loads]
    for cell in cells:
        cell.create()
    yield Trial(system, cells)
    for cell in cells:
        cell.delete()


def measure_rates(options: argparse.Namespace, directory: Path, report: Report) -> None:
    systems = [name for name in single.SYSTEMS if name in options.systems]
    counts = [count for count in single.JOBS if str(count) in options.workers]
    for row in single.ROWS:
        if row in options.rows and systems and counts:
            for system, workers, rate in single.measure(row, systems, counts, options.binary, directory):
                report.rates.setdefault((row, workers), {}).setdefault(system, []).append(rate)


if __name__ == "__main__":
    main()
