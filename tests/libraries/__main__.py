"""Installs the libraries, and tests them against the reference deployment."""

import argparse
import sys
import tempfile
import time
import traceback
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

from tests.deployment import REFERENCE, Deployment, running

from . import over_http, workers
from .drivers import LANGUAGES, install, install_from_git
from .faults import jobs_run_once_while_a_node_hangs_and_crashes
from .fixture import Fixture

# The tests mostly wait.
TESTS_AT_A_TIME = 6

Test = Callable[[Fixture], None]


@dataclass(frozen=True)
class Driver:
    name: str
    command: list[str]
    tests: Sequence[Test]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path)
    parser.add_argument("--languages", default=",".join(LANGUAGES), help="default: %(default)s")
    parser.add_argument("--only", default="", help="a part of the names of the tests to run")
    arguments = parser.parse_args()
    languages = arguments.languages.split(",")
    if unknown := set(languages) - set(LANGUAGES):
        parser.error(f"no such language: {', '.join(sorted(unknown))}")
    with tempfile.TemporaryDirectory(prefix="flotilla-libraries-") as directory, ThreadPoolExecutor() as pool:
        installed = pool.map(lambda language: install_drivers(language, Path(directory), arguments.binary), languages)
        drivers = [driver for group in installed for driver in group]
        with running(arguments.binary, REFERENCE) as deployment:
            results = run_tests(deployment, drivers, arguments.only)
    print(f"{results.count(True)} passed, {results.count(False)} failed")
    return 0 if results and all(results) else 1


def install_drivers(language: str, directory: Path, binary: Path) -> list[Driver]:
    command = install(language, directory, binary)
    drivers = [Driver(language, command, workers.TESTS if language == "rust" else workers.TESTS + over_http.TESTS)]
    if language == "python":
        drivers.append(Driver("python-async", [*command, "--async"], workers.TESTS))
        drivers.append(Driver("python-forked", command, [over_http.forked_processes_get_their_own_responses]))
    if language in ("python", "typescript"):
        drivers.append(
            Driver(f"{language}-from-git", install_from_git(language, directory), [over_http.payloads_keys_and_headers_stay_intact])
        )
    return drivers


def run_tests(deployment: Deployment, drivers: list[Driver], only: str) -> list[bool]:
    def run(driver: Driver, test: Test) -> bool:
        name = f"{driver.name}.{test.__name__}"
        fixture = Fixture(deployment, name, driver.command)
        return passes(name, lambda: test(fixture), [fixture])

    with ThreadPoolExecutor(TESTS_AT_A_TIME) as pool:
        runs = [pool.submit(run, driver, test) for driver in drivers for test in driver.tests if only in test.__name__]
    results = [finished.result() for finished in runs]
    fault_test = jobs_run_once_while_a_node_hangs_and_crashes
    if only in fault_test.__name__:
        fixtures = [Fixture(deployment, f"{driver.name}.faults", driver.command) for driver in drivers if driver.name in LANGUAGES]
        results.append(passes(fault_test.__name__, lambda: fault_test(fixtures), fixtures))
    return results


def passes(name: str, test: Callable[[], None], fixtures: list[Fixture]) -> bool:
    started = time.monotonic()
    try:
        test()
    except Exception:  # noqa: BLE001 - the other tests still run
        outputs = "".join(f"output of {fixture.name}:\n{fixture.output()}" for fixture in fixtures)
        print(f"FAIL {name}\n{traceback.format_exc()}{outputs}", flush=True)
        return False
    finally:
        for fixture in fixtures:
            fixture.close()
    print(f"ok   {time.monotonic() - started:3.0f} s  {name}", flush=True)
    return True


if __name__ == "__main__":
    sys.exit(main())
