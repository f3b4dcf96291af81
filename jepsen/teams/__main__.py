"""Runs two teams with all features through random events. Exit codes: 0 passed, 1 violated, 2 inconclusive."""
import argparse
import contextlib
import random
import shutil
import signal
import sys
import tempfile
import traceback
from collections import Counter, defaultdict
from collections.abc import Iterable
from pathlib import Path

from .checker import excused, violations
from .database import database
from .history import History
from .nodes import NODES, Nodes
from .receiver import receiver
from .schedule import Schedule
from .world import World

VIOLATIONS_SHOWN = 8
# The normal messages of a team need less than half of its quota, beside the megabyte of the topic with a size limit.
QUOTA_BYTES = 3 * 1024 * 1024
QUOTA_BYTES_PER_SECOND = 2048
REQUIRED = ("plain", "scheduled", "transaction", "service", "row", "group", "webhook", "final read")


def main() -> int:
    options = parse_options()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    out = Path(tempfile.mkdtemp(prefix="flotilla-chaos-teams-"))
    print(f"seed {options.seed}, in {out}", flush=True)
    history = History()
    found: list[str] = []
    is_complete = False
    try:
        run(options, out, history, found)
        is_complete = True
    except (Exception, KeyboardInterrupt):  # noqa: BLE001 (the exit code 1 is reserved for violations)
        traceback.print_exc(file=sys.stdout)
    history = history.snapshot()
    history.write(out / "history.jsonl")
    # Messages may still be on their way in a run that has ended early.
    found += [one for one in violations(history) if is_complete or not one.startswith("lost:")]
    untested = summarise(history)
    print_violations(found)
    if found or untested or not is_complete:
        print(f"{'FAILED' if found else 'INCONCLUSIVE'} with seed {options.seed}; the history and the logs are in {out}")
        return 1 if found else 2
    shutil.rmtree(out)
    print(f"PASSED with seed {options.seed}")
    return 0


def run(options: argparse.Namespace, out: Path, history: History, found: list[str]) -> None:
    with contextlib.ExitStack() as stack:
        postgres = stack.enter_context(database(out / "postgres.log"))
        endpoint = stack.enter_context(receiver(history))
        nodes = Nodes(options.binary, out)
        stack.callback(lambda: found.extend(nodes.close()))
        nodes.start(*NODES)
        world = World(nodes, postgres, endpoint, history, QUOTA_BYTES + QUOTA_BYTES_PER_SECOND * options.seconds)
        world.prepare()
        schedule = Schedule(world, options.seed)
        schedule.run(options.seconds)
        print_counts("events", schedule.counts)


def summarise(history: History) -> list[str]:
    """Returns the features that the run has not tested."""
    accepted = Counter[str](message.kind for message in history.messages.values() if message.outcome == "accepted")
    seen = Counter[str](one.source for one in history.seen)
    print_counts("outcomes", Counter[str](message.outcome for message in history.messages.values()))
    print_counts("accepted", accepted)
    print_counts("observations", seen)
    print_counts("excused messages", excused(history))
    if untested := [name for name in REQUIRED if name not in accepted + seen]:
        print(f"the run has not tested: {', '.join(untested)}")
    return untested


def print_counts(title: str, counts: Counter[str]) -> None:
    print(f"{title}: {'; '.join(f'{name} {count:,}' for name, count in sorted(counts.items())) or 'none'}")


def print_violations(found: Iterable[str]) -> None:
    kinds = defaultdict[str, list[str]](list)
    for violation in dict.fromkeys(found):
        kinds[violation.partition(":")[0]].append(violation)
    for kind, lines in kinds.items():
        print(*lines[:VIOLATIONS_SHOWN], f"violations of the kind '{kind}': {len(lines)}", sep="\n")


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser("python3 -m jepsen.teams", description=__doc__)
    parser.add_argument("binary", type=lambda path: Path(path).resolve(), help="the program flotilla")
    parser.add_argument("--seed", type=int, default=random.randrange(10**6), help="selects messages and events (default: random)")
    parser.add_argument("--seconds", type=int, default=600, help="the time in which events begin (default: 600)")
    return parser.parse_args()


if __name__ == "__main__":
    sys.exit(main())
