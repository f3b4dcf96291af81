"""Runs 60 migration steps and 30 rotations of partitions under writes, while a connector captures them. The last line is the verdict."""
import argparse
import contextlib
import json
import shutil
import signal
import sys
import tempfile
import time
from dataclasses import dataclass, field
from pathlib import Path

import psycopg  # type: ignore[import-not-found, unused-ignore]

from benches.comparison.processes import Client, RunError, wait_until
from tests.deployment import DeploymentError

from . import partitions
from .checker import is_clean
from .outbox import Outbox
from .partitions import Partitions
from .periodic import periodic
from .reading import compare
from .servers import CONNECTOR, PUBLICATION, Connection, Database, postgres, single_node
from .watcher import Watcher
from .writer import Writer

STEPS = 60
RETYPES = 21
STEPS_PER_ROTATION = 2
STEP_SECONDS = 1
WRITES_PER_SECOND = 50
OUTBOX_EVENTS_PER_SECOND = 5
POLLS_PER_SECOND = 2
OUTBOX_DELAY_SECONDS_MAX = 2
# The connector looks for gaps every 5 seconds, so a clean state right after the last step proves nothing.
STABLE_SECONDS = 11
COMPARISON_INTERVAL_SECONDS = 2


@dataclass
class Results:
    steps: int = 0
    retypes: int = 0
    rotations: int = 0
    writes_per_second: float = 0
    stops: int = 0
    outbox_delays: list[float] = field(default_factory=list)
    missing_outbox_events: int = 0
    seconds_until_equal: float | None = None


def main() -> int:
    options = parse_options()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    directory = Path(tempfile.mkdtemp(prefix="flotilla-chaos-migrations-"))
    # PostgreSQL may run as another user.
    directory.chmod(0o711)
    try:
        results = run(options, directory)
    except (RunError, DeploymentError, OSError, psycopg.Error) as error:
        print(f"{error}\nFAILED: the run did not finish; logs are in {directory}")
        return 1
    print_results(results)
    if missed := misses(results):
        print(f"FAILED: {'; '.join(missed)}; logs are in {directory}")
        return 1
    shutil.rmtree(directory)
    print("PASSED")
    return 0


def run(options: argparse.Namespace, directory: Path) -> Results:
    results = Results()
    with contextlib.ExitStack() as stack:
        database = stack.enter_context(postgres(directory / "postgres"))
        node = stack.enter_context(single_node(options.binary, directory / "node"))
        connection = stack.enter_context(database.connect())
        tools = {name: stack.enter_context(Client(*command)) for name, command in tool_commands(database, directory).items()}
        for tool in tools.values():
            # The first migration creates the tables, and does not count.
            apply_step(tool)
        rotation = Partitions(connection)
        outbox = Outbox(stack.enter_context(database.connect()))
        writer = Writer(stack.enter_context(database.connect()), rotation)
        writer.fill()

        node.run("connector", "create", CONNECTOR, "--database", database.url, "--outbox", *(f"--config={pair}" for pair in options.config))
        watcher = Watcher(node)
        wait_until("the connector streams", watcher.is_streaming, interval=0.5)

        with outbox.consumer(node), periodic(watcher.poll, POLLS_PER_SECOND):
            # The outbox goes on after the other writes, because a repair must not delay it either.
            with periodic(outbox.send, OUTBOX_EVENTS_PER_SECOND):
                started = time.monotonic()
                with periodic(writer.write, WRITES_PER_SECOND):
                    migrate(tools, rotation, results)
                results.writes_per_second = writer.changed_rows / (time.monotonic() - started)
                results.seconds_until_equal = wait_until_equal(connection, watcher, rotation, options.wait)
            time.sleep(OUTBOX_DELAY_SECONDS_MAX)
        results.stops = watcher.stops()
        results.outbox_delays = outbox.delays()
        results.missing_outbox_events = outbox.missing()
    return results


def tool_commands(database: Database, directory: Path) -> dict[str, list[object]]:
    """For each line on stdin, a tool applies its next migration and prints its name as JSON."""
    arguments = [database.url, PUBLICATION]
    return {
        "Django": [sys.executable, "-B", "-m", f"{__package__}.django_steps", *arguments],
        "Alembic": [sys.executable, "-B", "-m", f"{__package__}.alembic_steps", *arguments, directory / "alembic"],
        "Knex": ["node", Path(__file__).with_name("knex_steps.mjs"), *arguments, sys.prefix],
    }


def apply_step(tool: Client) -> str:
    """Returns the name of the step. That of a retype begins with "retype"."""
    tool.send("next")
    *_, report = tool.lines()
    return str(json.loads(report)["name"])


def migrate(tools: dict[str, Client], rotation: Partitions, results: Results) -> None:
    for tool_name in list(tools) * (STEPS // len(tools)):
        due = time.monotonic() + STEP_SECONDS
        step = apply_step(tools[tool_name])
        results.steps += 1
        results.retypes += step.startswith("retype")
        print(f"step {results.steps}: {tool_name}: {step}", flush=True)
        if results.steps % STEPS_PER_ROTATION == 0:
            rotation.rotate()
            results.rotations += 1
        time.sleep(max(0, due - time.monotonic()))


def wait_until_equal(connection: Connection, watcher: Watcher, rotation: Partitions, timeout_seconds: float) -> float | None:
    """Returns the seconds after which the topics were equal and the state was clean, if both have stayed so."""
    started = time.monotonic()
    equal_after: float | None = None
    while True:
        found = compare(connection, watcher.node, rotation.removed_days)
        status = watcher.status
        elapsed = time.monotonic() - started
        if any(found.values()) or not is_clean(status, partitions.TABLE):
            equal_after = None
        elif equal_after is None:
            equal_after = elapsed
        if equal_after is None and elapsed >= timeout_seconds:
            break
        if equal_after is not None and elapsed >= equal_after + STABLE_SECONDS:
            break
        time.sleep(COMPARISON_INTERVAL_SECONDS)
    print(f"last state: {status.state}: {status.detail}".rstrip(": "))
    for table, rows in found.items():
        if rows:
            print(f"{table}: {len(rows)} rows differ, for example: {rows[0]}")
    print(f"equal tables: {sum(not rows for rows in found.values())} of {len(found)}")
    return equal_after


def print_results(results: Results) -> None:
    until_equal = "not reached" if results.seconds_until_equal is None else f"{results.seconds_until_equal:.1f}"
    print(f"steps: {results.steps}")
    print(f"retypes: {results.retypes}")
    print(f"rotations: {results.rotations}")
    print(f"writes a second: {results.writes_per_second:.0f}")
    print(f"stops: {results.stops}")
    print(f"longest outbox delay: {max(results.outbox_delays, default=0):.2f} s among {len(results.outbox_delays)} events")
    print(f"missing outbox events: {results.missing_outbox_events}")
    print(f"seconds until equal: {until_equal}")


def misses(results: Results) -> list[str]:
    checks = {
        "the connector has stopped": results.stops > 0,
        "a topic differs or the state is not clean": results.seconds_until_equal is None,
        f"the outbox was delayed by more than {OUTBOX_DELAY_SECONDS_MAX} s": max(results.outbox_delays, default=0) > OUTBOX_DELAY_SECONDS_MAX,
        "outbox events are missing": results.missing_outbox_events > 0,
        "the run has tested too little": results.retypes < RETYPES or results.writes_per_second < WRITES_PER_SECOND / 2,
    }
    return [miss for miss, has_happened in checks.items() if has_happened]


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser("python -B -m jepsen.migrations", description=__doc__)
    parser.add_argument("binary", type=lambda path: Path(path).resolve(), help="the program flotilla")
    parser.add_argument("--config", action="append", default=[], metavar="KEY=VALUE", help="a property of the connector; can be repeated")
    parser.add_argument("--wait", type=float, default=80, metavar="SECONDS", help="time for the topics to become equal (default: 80)")
    return parser.parse_args()


if __name__ == "__main__":
    sys.exit(main())
