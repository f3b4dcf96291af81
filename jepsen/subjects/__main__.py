"""Registers schemas through faults, recoveries and restores. Exit codes: 0 passed, 1 violated, 2 inconclusive."""
import argparse
import random
import shutil
import signal
import sys
import tempfile
import traceback
from http import HTTPStatus
from pathlib import Path

from jepsen.teams.nodes import NODES, Nodes

from .checker import EVIDENCE_MIN, evidence, violations
from .history import History
from .schedule import Schedule

VIOLATIONS_SHOWN = 20


def main() -> int:
    options = parse_options()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    out = Path(tempfile.mkdtemp(prefix="flotilla-chaos-subjects-"))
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
    nodes = Nodes(options.binary, out)
    schedule = Schedule(nodes, history, options.seed)
    try:
        nodes.start(*NODES)
        schedule.run(options.rounds)
    finally:
        found += nodes.close()
    statuses = schedule.clients.statuses
    counts = evidence(history) | {"deletions": statuses["DELETE", HTTPStatus.OK], "registrations without a response": statuses["POST", 0]}
    print("; ".join(f"{method} {status or 'without a response'}: {count:,}" for (method, status), count in sorted(statuses.items())))
    print("; ".join(f"{name}: {count:,}" for name, count in counts.items()))
    if untested := [name for name, count in counts.items() if count < EVIDENCE_MIN]:
        print(f"the run has tested too little: fewer than {EVIDENCE_MIN} {', '.join(untested)}")
    return not untested


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser("python3 -m jepsen.subjects", description=__doc__)
    parser.add_argument("binary", type=lambda path: Path(path).resolve(), help="the program flotilla")
    parser.add_argument("--rounds", type=int, default=3, help="at least 2; each takes about a minute (default: 3)")
    parser.add_argument("--seed", type=int, default=random.randrange(10**6), help="selects requests and faults (default: random)")
    options = parser.parse_args()
    if options.rounds < 2:
        parser.error("--rounds must be at least 2, so that the run has a recovery and a restore")
    return options


if __name__ == "__main__":
    sys.exit(main())
