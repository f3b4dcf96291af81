"""The command line: python3 -m benches --help"""
import argparse
import dataclasses
import os
import signal
import sys
import time
from pathlib import Path
from typing import Any

from tests.deployment import DeploymentError

from . import driver, pages, readings, tables, turns
from .comparison import machine, tools
from .comparison.options import Options
from .comparison.processes import RunError, run
from .comparison.session import SYSTEMS, Session
from .readings import Origin, Results, Series
from .rows import (
    JOBS,
    KAFKA_CLIENTS,
    LOOPBACK,
    PUSH,
    QUEUES,
    REFERENCE,
    ROWS,
    SCHEMAS,
    Row,
)

PROGRAM = "python3 -m benches"
USAGE = """%(prog)s [ROW...] [OPTION...] [-- OPTION OF THE LOAD DRIVER...]
       %(prog)s list
       %(prog)s show FILE...
       %(prog)s publish [--replace] FILE..."""
PROFILES = ("dist", "release", "debug")
BUILD_BINARY = Path(os.environ.get("CARGO_TARGET_DIR", "target")).resolve() / "release/flotilla"
SIZES = {
    "runs": "runs of each system in each row, except for the rows of the load driver",
    "seconds": "duration of a short run",
    "pauses": "records after a pause in each run of `single`",
    "replay_megabytes": "data of `replay`, `kcat-replay` and `threads`",
    "cold_megabytes": "data of `cold-replay`",
    "start_megabytes": "data of `large-start`",
    "scale_megabytes": "the smaller amount of data of `scale-data`, and the data of the other two `scale` rows",
    "scale_partitions": "the smaller number of `scale-partitions`",
    "scale_consumers": "the smaller number of `scale-consumers`",
    "many_partitions": "the greater number of `partitions`",
    "many_records": "records of each run of `partitions`",
    "idle_replicas": "replicas on each node in `idle-replicas`",
    "idle_seconds": "duration for which `partitions` and `idle-replicas` watch idle nodes",
    "queue_records": "records of each run of `share-500` and `pull-500`",
    "queue_single_records": "records of each run of `share-1` and `pull-1`",
    "push_records": "records of each run of `push-rate`",
    "jobs": "jobs of `keyed-jobs`, and later records of `held-record`",
    "node_kills": "kills of nodes in `keyed-jobs`",
    "hold_seconds": "time for which `held-record` holds its record",
    "archive_megabytes": "archived data of `archive-replay` and `archive-growth`",
    "archive_partitions": "partitions of that data",
    "archive_node_mebibytes": "memory limit of each node with that data",
    "archive_local_megabytes": "further data of `archive-growth`, which stays on the disks",
    "archive_produce_megabytes": "data of each run of `archive-produce`",
    "archive_quiet_partitions": "partitions of `archive-requests`",
    "archive_quiet_seconds": "time for which it counts requests without writes, and again with a few",
}
QUICK_SIZES = {"runs": 1, "seconds": 1.5, "pauses": 3, "replay_megabytes": 300}


def main() -> None:
    # Ends the nodes and deletes their data, as after Ctrl-C.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        match sys.argv[1:]:
            case ["list"]:
                list_rows()
            case ["show", *words]:
                show(words)
            case ["publish", *words]:
                publish(words)
            case words:
                measure(parse_measurement(words))
    except (RunError, DeploymentError, OSError) as error:
        sys.exit(str(error))
    except KeyboardInterrupt:
        sys.exit(130)


def list_rows() -> None:
    defaults = dataclasses.asdict(Options(BUILD_BINARY))
    print(f"{'ROW':21}{'GROUP':14}LOAD")
    for row in ROWS:
        print(f"{row.name:21}{row.group:14}{row.title.format(**defaults)}")


def show(words: list[str]) -> None:
    parser = argparse.ArgumentParser(f"{PROGRAM} show", description="Prints the tables of saved readings.")
    parser.add_argument("files", type=Path, nargs="+")
    print(tables.render(readings.load(parser.parse_args(words).files)))


def publish(words: list[str]) -> None:
    parser = argparse.ArgumentParser(f"{PROGRAM} publish", description="Merges saved readings into the documentation.")
    parser.add_argument("files", type=Path, nargs="*", help="for each row and system, the last file counts")
    parser.add_argument("--replace", action="store_true", help="drop the published readings")
    arguments = parser.parse_args(words)
    if arguments.replace and not arguments.files:
        parser.error("--replace needs at least one file")
    pages.publish(arguments.files, replaces_all=arguments.replace)


def parse_measurement(words: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(PROGRAM, usage=USAGE, description="Measures Flotilla, prints the tables, and saves all readings.")
    add = parser.add_argument
    add("rows", nargs="*", metavar="ROW", help="a row or a group of rows, as `list` prints them (default: headline)")
    add("--binary", type=Path, default=os.environ.get("FLOTILLA_BIN", BUILD_BINARY), help="the binary to measure (default: %(default)s)")
    add("--commit", help="its commit (default: that of this clone)")
    add("--profile", help="its build profile (default: according to Cargo's directory that it is in)")
    add("--baseline", type=Path, help="another binary to compare with, built with the same profile")
    add("--baseline-name", help="its name in the tables (default: the name of its directory)")
    add("--build-binary", type=Path, default=BUILD_BINARY, help="the binary of `make build`, for the group build (default: %(default)s)")
    add("--driver", type=Path, help="the load driver flotilla-benches (default: it is built if a row needs it)")
    add("--systems", help=f"with commas (default: all): {', '.join(SYSTEMS)}")
    add("--quick", action="store_true", help="only show that the rows run; the figures are not valid")
    add("--publish", action="store_true", help="write the results into the documentation if no run fails")
    add("--output", type=Path, help="the file for the readings, which is written after each run (default: in benches/results)")
    add("--data-dir", type=Path, default=tools.CACHE, help="a directory on the disk to measure (default: %(default)s)")
    for size in dataclasses.fields(Options):
        if size.name in SIZES:
            add(f"--{size.name.replace('_', '-')}", type=float if size.type is float else int, metavar="N",
                help=f"{SIZES[size.name]} (default: {size.default or 'none'})")
    end = words.index("--") if "--" in words else len(words)
    return parser.parse_intermixed_args(words[:end], argparse.Namespace(driver_options=words[end + 1:]))


def measure(arguments: argparse.Namespace) -> None:
    rows = selected_rows(arguments)
    if arguments.publish and (arguments.quick or not all(row.is_publishable for row in rows)):
        sys.exit("--publish cannot be used with --quick or with rows of short runs: see benches/README.md")
    options = options_of(arguments)
    output = arguments.output or tools.BENCHES / "results" / time.strftime("%Y%m%d-%H%M%S.json")
    commit = arguments.commit or run("git", "describe", "--always", "--dirty", "--exclude=*", directory=tools.BENCHES).strip()
    profile = arguments.profile or (options.binary.parent.name if options.binary.parent.name in PROFILES else "unknown")
    options = with_programs(options, rows, profile)
    if {"-h", "--help"} & set(options.driver_options):
        print(run(options.driver, rows[0].name, "--help"), end="")
        return
    measured: Results = {}

    def on_reading(series: Series) -> None:
        measured[series.row, series.column] = series
        readings.save(measured, output)

    with Session(options, arguments.data_dir) as session:
        origin = Origin(commit, profile, machine.describe(session.directory), time.strftime("%F"), options.is_quick)
        print(f"the readings are saved in {output}", file=sys.stderr)
        for at, row in enumerate(rows):
            session.keep_only({column for later in rows[at:] for column in later.columns if later.shares_clusters})
            turns.measure(session, row, origin, on_reading)
    print(tables.render(measured))
    if failed := [f"{series.row} of {series.label}" for series in measured.values() if series.error]:
        sys.exit(f"failed: {', '.join(failed)}")
    if arguments.publish:
        pages.publish([output], replaces_all=False)


def with_programs(options: Options, rows: list[Row], profile: str) -> Options:
    """Builds or finds all programs of the rows. A missing one should end the command now, and not after many minutes."""
    columns = {column for row in rows for column in row.columns}
    if any(row.section in (REFERENCE, LOOPBACK, KAFKA_CLIENTS, QUEUES) for row in rows):
        tools.java()
    if "floor" in columns:
        tools.floor()
    if any(row.section in (QUEUES, JOBS, PUSH) for row in rows):
        tools.queues()
    if any(row.section == SCHEMAS for row in rows):
        tools.schema_reads()
    if any(row.name in ("single", "instructions") for row in rows):
        tools.python()
    if "build" in columns and not (options.build and options.build.exists() and options.build != options.binary):
        sys.exit(f"the group build compares {options.build} with another binary: run `make build`, and choose the other with --binary")
    if any(row.is_driven for row in rows) and not options.driver:
        return dataclasses.replace(options, driver=driver.build("dist" if profile == "dist" else "release"))
    return options


def options_of(arguments: argparse.Namespace) -> Options:
    given = {name: value for name in SIZES if (value := getattr(arguments, name)) is not None}
    if any(value <= 0 for value in given.values()):
        sys.exit("sizes, durations and numbers must be greater than 0")
    baseline = arguments.baseline and arguments.baseline.resolve(strict=True)
    name = arguments.baseline_name or (baseline.parent.name if baseline else "")
    sizes: dict[str, Any] = (QUICK_SIZES if arguments.quick else {}) | given
    return Options(arguments.binary.resolve(strict=True), baseline, name, build=arguments.build_binary.resolve(),
                   driver=arguments.driver and arguments.driver.resolve(strict=True), driver_options=arguments.driver_options,
                   is_quick=arguments.quick, **sizes)


def selected_rows(arguments: argparse.Namespace) -> list[Row]:
    """The rows have only the columns of the selected systems."""
    names = set(arguments.rows or ["headline"])
    systems = set(arguments.systems.split(",") if arguments.systems else SYSTEMS)
    if unknown := (names - {name for row in ROWS for name in (row.name, row.group)}) | (systems - set(SYSTEMS)):
        sys.exit(f"unknown rows or systems: {', '.join(sorted(unknown))}; `list` prints the rows, and `--help` the systems")
    if not arguments.baseline:
        if arguments.systems and "baseline" in systems:
            sys.exit("the system baseline needs --baseline")
        systems.discard("baseline")
    rows = [dataclasses.replace(row, columns=tuple(column for column in row.columns if column in systems or column not in SYSTEMS))
            for row in ROWS if names & {row.name, row.group}]
    if not any(row.columns for row in rows):
        sys.exit("the selected systems take part in none of the selected rows")
    if arguments.driver_options and [row.is_driven for row in rows] != [True]:
        sys.exit("options after -- are for the load driver: select exactly one of its rows")
    return [row for row in rows if row.columns]


if __name__ == "__main__":
    main()
