"""Runs a tier of checks, or some targets of make, and reports all failures."""

import argparse
import os
import shlex
import shutil
import signal
import sys
import tempfile
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

from .config import CheckConfig, GateConfig, NightlyConfig, read_config
from .selection import ALL, select
from .stages import StageResult, StageRunner, report
from .workspace import UnknownBaseError, changed_paths, find_base, read_crates


def main() -> int:
    config = read_config()
    arguments = parse_arguments()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    begin = time.monotonic()
    try:
        if arguments.tier == "check":
            results = run_check(config.check, find_base(arguments.base))
        elif arguments.tier == "gate":
            results = run_gate(config.gate)
        elif arguments.tier == "nightly":
            results = run_nightly(config.nightly, arguments.parts)
        elif arguments.tier == "parts":
            print(*config.nightly.parts, sep="\n")
            return 0
        else:
            runner = StageRunner(config.gate.limit_minutes * 60)
            runner.run_all(arguments.stages)
            results = runner.results
    except UnknownBaseError as error:
        raise SystemExit(f"error: {error}") from error
    except KeyboardInterrupt:
        return 130
    return 0 if report(results, time.monotonic() - begin) else 1


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python3 -m tests.tiers", description=__doc__)
    tiers = parser.add_subparsers(dest="tier", required=True)
    check = tiers.add_parser("check", help="what the changes in the working tree affect")
    check.add_argument("--base", help="the commit to compare with; default: the upstream of the branch, or main")
    tiers.add_parser("gate", help="what every change must pass")
    tiers.add_parser("nightly", help="the long tests").add_argument("parts", nargs="*", help="default: all")
    tiers.add_parser("parts", help="lists the parts of the nightly run")
    tiers.add_parser("run", help="targets of make").add_argument("stages", nargs="+")
    return parser.parse_args()


def run_check(config: CheckConfig, base: str) -> list[StageResult]:
    paths = changed_paths(base)
    selection = select(paths, read_crates(), config)
    print(f"changed since {base[:8]}: {len(paths)} files, in these crates: {', '.join(selection.crates) or 'none'}")
    print("integration tests:", "all" if ALL in selection.integration_tests else " ".join(selection.integration_tests))
    os.environ["TEST_FILTER"] = selection.filter()
    if selection.needs_tools:
        os.environ["WITH_TOOLS"] = "1"
    static = ["format", "lint-workspace"]
    if existing := [path for path in paths if Path(path).is_file()]:
        static.insert(1, shlex.join(["lint-scripts", f"FILES={shlex.join(existing)}"]))
    runner = StageRunner(config.limit_minutes * 60)
    runner.run_all(static)
    runner.run_after(["build-tests"], ["test-rust", *selection.stages])
    return runner.results


def run_gate(config: GateConfig) -> list[StageResult]:
    runner = StageRunner(config.limit_minutes * 60)
    with tempfile.TemporaryFile("w+", errors="replace") as log, ThreadPoolExecutor(1) as pool:
        background = StageRunner(config.limit_minutes * 60, make=("chrt", "--idle", "0", "make"), output=log)
        try:
            runner.run_all(config.static)
            finished = pool.submit(background.run_all, config.background)
            runner.run_after(config.build, config.tests)
            print(f"=== {', '.join(config.background)}: in the background, with idle priority", flush=True)
            finished.result()
        finally:
            background.cancel()
        log.seek(0)
        shutil.copyfileobj(log, sys.stdout)
    return runner.results + background.results


def run_nightly(config: NightlyConfig, parts: Sequence[str]) -> list[StageResult]:
    if unknown := [part for part in parts if part not in config.parts]:
        raise SystemExit(f"error: there is no part {unknown[0]}: choose from {', '.join(config.parts)}")
    os.environ["NO_SKIPS"] = "1"
    # Each stage then gets a directory of its own, and does not overwrite the evidence of a failure.
    os.environ.pop("CHAOS_OUT", None)
    results = []
    for part in parts or config.parts:
        print(f"====== part {part}", flush=True)
        runner = StageRunner(config.part_limit_minutes * 60)
        runner.run_all(config.parts[part])
        results += [replace(result, stage=f"{part}: {result.stage}") for result in runner.results]
    return results


if __name__ == "__main__":
    sys.exit(main())
