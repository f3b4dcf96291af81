"""Installs the libraries, and tests them against the reference deployment."""

import argparse
import sys
import tempfile
import time
import traceback
from collections.abc import Callable, Iterator, Sequence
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
QUICK_TESTS = (
    workers.jobs_of_three_leases_run_once_even_if_they_block,
    workers.result_of_the_handler_settles_the_job,
    workers.stop_finishes_jobs_or_gives_them_back,
    over_http.payloads_keys_and_headers_stay_intact,
    over_http.lost_response_causes_no_duplicate,
    over_http.webhook_accepts_only_recent_signed_deliveries,
)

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
    parser.add_argument("--quick", action="store_true", help="only the main tests, without faults and Git")
    arguments = parser.parse_args()
    languages = arguments.languages.split(",")
    if unknown := set(languages) - set(LANGUAGES):
        parser.error(f"no such language: {', '.join(sorted(unknown))}")

    def is_selected(test: Callable[..., None]) -> bool:
        return arguments.only in test.__name__ and (test in QUICK_TESTS or not arguments.quick)

    with tempfile.TemporaryDirectory(prefix="flotilla-libraries-") as directory, ThreadPoolExecutor() as pool:
        drivers = list(pool.map(lambda language: install_driver(language, Path(directory), arguments.binary), languages))
        if not arguments.quick:
            drivers += [variant for driver in drivers for variant in install_variants(driver, Path(directory))]
        with running(arguments.binary, REFERENCE) as deployment:
            results = run_tests(deployment, drivers, is_selected)
    print(f"{results.count(True)} passed, {results.count(False)} failed")
    return 0 if results and all(results) else 1


def install_driver(language: str, directory: Path, binary: Path) -> Driver:
    tests = workers.TESTS if language == "rust" else workers.TESTS + over_http.TESTS
    return Driver(language, install(language, directory, binary), tests)


def install_variants(driver: Driver, directory: Path) -> Iterator[Driver]:
    if driver.name == "python":
        yield Driver("python-async", [*driver.command, "--async"], workers.TESTS)
        yield Driver("python-forked", driver.command, [over_http.forked_processes_get_their_own_responses])
    if driver.name in ("python", "typescript"):
        yield Driver(f"{driver.name}-from-git", install_from_git(driver.name, directory), [over_http.payloads_keys_and_headers_stay_intact])


def run_tests(deployment: Deployment, drivers: list[Driver], is_selected: Callable[[Callable[..., None]], bool]) -> list[bool]:
    def run(driver: Driver, test: Test) -> bool:
        name = f"{driver.name}.{test.__name__}"
        fixture = Fixture(deployment, name, driver.command)
        return passes(name, lambda: test(fixture), [fixture])

    with ThreadPoolExecutor(TESTS_AT_A_TIME) as pool:
        runs = [pool.submit(run, driver, test) for driver in drivers for test in driver.tests if is_selected(test)]
    results = [finished.result() for finished in runs]
    fault_test = jobs_run_once_while_a_node_hangs_and_crashes
    if is_selected(fault_test):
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
