"""Moves from three brokers of Kafka into the reference deployment, with kills. Exit codes: 0 passed, 1 violated, 2 inconclusive."""
import argparse
import random
import shutil
import signal
import sys
import tempfile
import traceback
from pathlib import Path

from tests.deployment import REFERENCE, NodeError, running

from .command import StepError
from .java import VERSIONS, java
from .schedule import Schedule
from .source import Source
from .writing import CODECS, OTHER_PARTITIONS

VIOLATIONS_SHOWN = 20


def main() -> int:
    options = parse_options()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    out = Path(tempfile.mkdtemp(prefix="flotilla-chaos-import-"))
    print(f"Kafka {options.kafka}, seed {options.seed}, in {out}", flush=True)
    violations: list[str] = []
    is_conclusive = False
    try:
        is_conclusive = run(options, out, violations)
    except (NodeError, StepError) as error:
        violations.append(str(error))
    except (Exception, KeyboardInterrupt):  # noqa: BLE001 (the exit code 1 is reserved for violations)
        traceback.print_exc(file=sys.stdout)
    if violations:
        print(*violations[:VIOLATIONS_SHOWN], f"violations: {len(violations)}", sep="\n")
    if violations or not is_conclusive:
        print(f"{'FAILED' if violations else 'INCONCLUSIVE'} with seed {options.seed}; the data and the logs are in {out}")
        return 1 if violations else 2
    shutil.rmtree(out)
    print(f"PASSED with seed {options.seed}")
    return 0


def run(options: argparse.Namespace, out: Path, violations: list[str]) -> bool:
    """Returns whether the run has tested enough."""
    # The hosts of the deployment cannot download anything.
    java()
    java(options.kafka)
    with running(options.binary, REFERENCE, out) as deployment, deployment.clients.entered():
        schedule = Schedule(Source(deployment, options.kafka), options.seed, violations)
        schedule.run(options.megabytes * 10**6, options.partitions)
    print("; ".join(f"{name}: {count:,}" for name, count in schedule.evidence.items()))
    if untested := [name for name, count in schedule.evidence.items() if not count]:
        print(f"the run has tested too little: no {', '.join(untested)}")
    return not untested


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser("python3 -m jepsen.moving", description=__doc__)
    parser.add_argument("binary", type=Path, help="the program flotilla")
    parser.add_argument("--kafka", choices=VERSIONS, default=VERSIONS[-1], help="the version of the brokers (default: %(default)s)")
    parser.add_argument("--megabytes", type=int, default=5000, help="after compression; the disk needs 7 times as much (default: %(default)s)")
    parser.add_argument("--partitions", type=int, default=200, help="of all topics, rounded down to a multiple of 5 (default: %(default)s)")
    parser.add_argument("--seed", type=int, default=random.randrange(10**6), help="selects records, kills and their times (default: random)")
    options = parser.parse_args()
    partitions_min = OTHER_PARTITIONS + len(CODECS)
    if options.megabytes < 20 or options.partitions < partitions_min:
        parser.error(f"a run needs at least 20 megabytes and {partitions_min} partitions")
    return options


if __name__ == "__main__":
    sys.exit(main())
