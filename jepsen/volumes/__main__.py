"""Writes records while the volumes of nodes are lost or mixed up. Exit codes: 0 passed, 1 violated, 2 inconclusive."""
import argparse
import random
import shutil
import signal
import sys
import tempfile
import traceback
from pathlib import Path

from tests.deployment import Deployment, NodeError, Options

from .checker import evidence, violations
from .history import History
from .schedule import Schedule

VIOLATIONS_SHOWN = 20
# Small files, so that the journal has many, and records reach the data directory within seconds.
SETTINGS = {
    "storage.journal_file_bytes": 256 << 10,
    "storage.journal_bytes_max": 8 << 20,
    "storage.segment_bytes_target": 256 << 10,
    "storage.segment_bytes_min": 64 << 10,
    "storage.disk_reserve_bytes": 3 << 20,
}


def main() -> int:
    options = parse_options()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    out = Path(tempfile.mkdtemp(prefix="flotilla-chaos-volumes-"))
    print(f"seed {options.seed}, in {out}", flush=True)
    history = History()
    found: list[str] = []
    is_conclusive = False
    try:
        is_conclusive = run(options, out, history, found)
    except (Exception, KeyboardInterrupt):  # noqa: BLE001 (the exit code 1 is reserved for violations)
        traceback.print_exc(file=sys.stdout)
    found += violations(history)
    if found:
        print(*found[:VIOLATIONS_SHOWN], f"violations: {len(found)}", sep="\n")
    if found or not is_conclusive:
        history.write(out / "history.jsonl")
        print(f"{'FAILED' if found else 'INCONCLUSIVE'} with seed {options.seed}; the history and the logs are in {out}")
        return 1 if found else 2
    shutil.rmtree(out)
    print(f"PASSED with seed {options.seed}")
    return 0


def run(options: argparse.Namespace, out: Path, history: History, found: list[str]) -> bool:
    """Returns whether the run has tested enough."""
    deployment = Deployment(options.binary, Options(nodes=3, settings=SETTINGS), out)
    try:
        deployment.start()
        Schedule(deployment, history, options.seed).run(options.rounds)
    finally:
        try:
            deployment.close()
        except NodeError as error:
            found += [f"crash: {failure}" for failure in error.failures]
    counts = evidence(history)
    print("; ".join(f"{name}: {count:,}" for name, count in counts.items()))
    if untested := [name for name, count in counts.items() if not count]:
        print(f"the run has tested too little: no {', '.join(untested)}")
    return not untested


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser("python3 -m jepsen.volumes", description=__doc__)
    parser.add_argument("binary", type=lambda path: Path(path).resolve(), help="the program flotilla")
    parser.add_argument("--rounds", type=int, default=3, help="each takes about 80 s (default: 3)")
    parser.add_argument("--seed", type=int, default=random.randrange(10**6), help="selects records, faults and nodes (default: random)")
    return parser.parse_args()


if __name__ == "__main__":
    sys.exit(main())
