"""Deletes all disks under load and restores the cluster, round after round. The last line is the verdict."""
import argparse
import contextlib
import dataclasses
import random
import shutil
import signal
import statistics
import sys
import tempfile
from pathlib import Path

from benches.archive.nodes import ArchivedCluster
from benches.archive.seaweed import seaweed
from benches.comparison.processes import RunError
from tests.deployment import DeploymentError

from .proxy import faulty_proxy
from .rounds import FAULT_SETTINGS, SETTINGS, Options, Rounds

VIOLATIONS_SHOWN = 20


def main() -> int:
    options = parse_options()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    print(f"seed {options.seed}", flush=True)
    try:
        run(options)
    except (RunError, DeploymentError, OSError) as error:
        print(f"{error}\nFAILED with seed {options.seed}; histories and logs are in {options.out}")
        return 1
    shutil.rmtree(options.out)
    print(f"PASSED: {options.rounds} rounds with seed {options.seed}")
    return 0


def run(options: Options) -> None:
    with contextlib.ExitStack() as stack:
        store = stack.enter_context(seaweed(options.out / "store"))
        proxy = stack.enter_context(faulty_proxy(store.address, options.seed, options.out / "proxy.log")) if options.faults else None
        reached, settings = (dataclasses.replace(store, address=proxy.address), SETTINGS + FAULT_SETTINGS) if proxy else (store, SETTINGS)
        cluster = ArchivedCluster(options.out / "nodes", options.binary, reached, *settings)
        # The disks and the logs stay after a failure.
        stack.callback(cluster.deployment.close)
        cluster.start()
        rounds = Rounds(options, cluster, store)
        rounds.prepare()
        for number in range(1, options.rounds + 1):
            if found := rounds.run(number) + cluster.deployment.failures():
                raise RunError("\n".join([*found[:VIOLATIONS_SHOWN], f"violations in round {number}: {len(found)}"]))
    counts = {**rounds.counts, **(proxy.counts if proxy else {})}
    print("; ".join(f"{name}: {count:,}" for name, count in counts.items()))
    print(f"age of the oldest lost write: at most {max(rounds.ages):.1f} s, median {statistics.median(rounds.ages):.1f} s")
    if untested := [name for name, count in counts.items() if not count]:
        raise RunError(f"the run has tested too little: no {', no '.join(untested)}")


def parse_options() -> Options:
    parser = argparse.ArgumentParser("python3 -m jepsen.archive", description=__doc__)
    parser.add_argument("binary", type=lambda path: Path(path).resolve(), help="the program flotilla")
    parser.add_argument("--rounds", type=int, default=20, help="at least 2 (default: 20)")
    parser.add_argument("--seed", type=int, default=random.randrange(10**6), help="selects records, kills and faults (default: random)")
    parser.add_argument("--faults", action="store_true", help="add a faulty store, kills of single nodes, sweeps and a continuous replay")
    arguments = parser.parse_args()
    if arguments.rounds < 2:
        parser.error("--rounds must be at least 2, so that a restored cluster is tested under load")
    return Options(**vars(arguments), out=Path(tempfile.mkdtemp(prefix="flotilla-chaos-archive-")))


if __name__ == "__main__":
    sys.exit(main())
