"""Runs takeovers on the reference deployment, with an S3 store. The last line is the verdict."""
import argparse
import random
import shutil
import signal
import sys
import tempfile
from pathlib import Path

from benches.comparison.processes import RunError
from tests.deployment import DeploymentError
from tests.kafka import builds

from . import kafka_clients, pause, second_fault
from .site import Site, site


def run_faults(place: Site, options: argparse.Namespace) -> None:
    failed = []
    for seed in range(options.seed, options.seed + options.rounds):
        try:
            print(f"seed {seed}: {second_fault.run(place, seed)}", flush=True)
        except (RunError, DeploymentError) as error:
            print(f"seed {seed}: FAILED: {error}", flush=True)
            failed.append(seed)
    if failed:
        raise RunError(f"{len(failed)} of {options.rounds} takeovers have failed, with the seeds {failed}")


def run_clients(place: Site, _options: argparse.Namespace) -> None:
    for advertises_balancer, bootstraps_again in (False, True), (False, False), (True, True):
        print(*kafka_clients.run(place, advertises_balancer=advertises_balancer, bootstraps_again=bootstraps_again), sep="\n", flush=True)


def run_pause(place: Site, options: argparse.Namespace) -> None:
    print(*pause.run(place, options.gigabytes, options.partitions), sep="\n")


SCENARIOS = {"faults": run_faults, "clients": run_clients, "pause": run_pause}


def main() -> int:
    options = parse_options()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    if options.scenario == "clients":
        # The zones reach no registry.
        builds.build("java")
    directory = Path(tempfile.mkdtemp(prefix="flotilla-takeover-"))
    try:
        with site(options.binary, directory) as place:
            SCENARIOS[options.scenario](place, options)
    except (RunError, DeploymentError, OSError) as error:
        print(f"{error}\nFAILED; the logs are in {directory}")
        return 1
    shutil.rmtree(directory)
    print("PASSED")
    return 0


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser("python3 -m jepsen.takeover", description=__doc__)
    parser.add_argument("binary", type=lambda path: Path(path).resolve(), help="the program flotilla")
    parser.add_argument("scenario", choices=SCENARIOS)
    parser.add_argument("--rounds", type=int, default=50, help="faults: the number of takeovers (default: 50)")
    parser.add_argument("--seed", type=int, default=random.randrange(10**6), help="faults: that of the first takeover (default: random)")
    parser.add_argument("--gigabytes", type=float, default=10, help="pause: the size of the topic (default: 10)")
    parser.add_argument("--partitions", type=int, default=300, help="pause (default: 300)")
    return parser.parse_args()


if __name__ == "__main__":
    sys.exit(main())
