"""Moves a cluster under load to its standby, round after round, by handovers and failovers. The last line is the verdict."""
import argparse
import contextlib
import random
import shutil
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

from benches.archive.nodes import ArchivedCluster
from benches.archive.seaweed import Store, seaweed
from benches.comparison.processes import RunError, run
from tests.deployment import DeploymentError

from . import checker
from .history import PARTITIONS, PLAIN, TRANSACTIONAL, Contents, read_history
from .reading import read_contents
from .receiver import Receiver, receiver
from .rounds import LOSS_SECONDS_MAX, has_begun

SETTINGS = ("broker.retention_check_ms=500", "outbound.allowed_networks=127.0.0.0/8")
PROBE_TOPIC = "probes"
PAUSE_SECONDS_MAX = 30
# In every such round, a node of the primary is killed during the handover.
KILL_EVERY = 5


class Moves:
    def __init__(self, options: argparse.Namespace, store: Store, hooks: Receiver, stack: contextlib.ExitStack) -> None:
        self.options, self.store, self.hooks, self.stack = options, store, hooks, stack
        self.primary = self.start("nodes-0")
        self.contents = Contents()
        self.pauses: list[float] = []
        self.ages: list[float] = []

    def start(self, name: str, *settings: str) -> ArchivedCluster:
        cluster = ArchivedCluster(self.options.out / name, self.options.binary, self.store, *SETTINGS, *settings)
        self.stack.callback(cluster.deployment.close)
        cluster.start()
        return cluster

    def prepare(self) -> None:
        (self.options.out / "probe").write_text("probe\n")
        for topic in PLAIN, TRANSACTIONAL, PROBE_TOPIC:
            self.primary.create_tiered_topic(topic, len(PARTITIONS), local_ms=0)
        run(*self.primary.command("subscription", "create", "hook", "--topic", PLAIN, "--endpoint", self.hooks.url, "--from", "start"))
        created_ms = 1000 * time.time()
        self.primary.wait_until("a recovery point has the topics",
                                lambda: (self.primary.call("archive", "status")["last_point_at_ms"] or 0) > created_ms, 0.5)

    def run(self, number: int, is_handover: bool) -> list[str]:
        """Returns the violations."""
        chance = random.Random(f"{self.options.seed}/{number}")
        file = self.options.out / f"history-{number}.jsonl"
        standby = self.start(f"nodes-{number}", "archive.standby=on")
        with self.load(number, file):
            standby.wait_until("the standby is current", lambda: standby.call("standby", "status")["state"] == "current", 0.2)
            time.sleep(chance.uniform(0, 2 if is_handover else 6))
            begun_at = time.time()
            if is_handover:
                self.hand_over(standby, chance if number % KILL_EVERY == 0 else None)
            else:
                self.primary.lose_disks()
                run(*standby.command("standby", "promote"))
            run(*standby.command("produce", PROBE_TOPIC, "--file", self.options.out / "probe"))
            pause = time.time() - begun_at
        self.primary.deployment.close()
        # Each round would leave most of a gigabyte.
        for data in filter(Path.is_dir, self.primary.directory.iterdir()):
            shutil.rmtree(data)
        self.primary = standby
        history, after = read_history(file), read_contents(standby.kafka_addresses)
        # Clients fail when their cluster retires.
        history.violations = [failure for failure in history.violations if not is_handover]
        losses = checker.loss_times(history, after)
        age = begun_at - min([begun_at, *losses])
        found = [*checker.violations(self.contents, history, after), *self.hooks.violations(after)]
        if is_handover and losses:
            found.append(f"loss: a handover has lost {len(losses)} acknowledged writes")
        if age > LOSS_SECONDS_MAX or pause > PAUSE_SECONDS_MAX:
            found.append(f"too slow: the oldest lost write is {age:.1f} s old, and the first new one took {pause:.1f} s")
        print(f"round {number}, {'handover' if is_handover else 'failover'}: first write after {pause:.1f} s, "
              f"{len(after.records):,} records, {len(losses):,} writes lost, the oldest {age:.1f} s old", flush=True)
        self.contents = after
        (self.pauses if is_handover else self.ages).append(pause if is_handover else age)
        return found

    def hand_over(self, standby: ArchivedCluster, chance: random.Random | None) -> None:
        command = [str(word) for word in self.primary.command("cluster", "handover", "--to", standby.addresses)]
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as handover:
            if chance:
                time.sleep(chance.uniform(0, 0.8))
                chance.choice(self.primary.deployment.nodes).kill()
            printed = handover.communicate()[0]
        if handover.returncode and not chance:
            raise RunError(f"the handover has failed: {printed}")
        if handover.returncode:
            print(f"repeating the handover: {printed}", flush=True)
            self.primary.start()
            self.primary.wait_until("the handover succeeds", lambda: not subprocess.run(command, capture_output=True, check=False).returncode)

    @contextlib.contextmanager
    def load(self, number: int, file: Path) -> Iterator[None]:
        command = [sys.executable, "-B", "-m", f"{__package__}.load", self.primary.kafka_addresses, str(self.options.seed), str(number)]
        with file.open("w") as history, file.with_suffix(".log").open("w") as errors, \
                subprocess.Popen(command, stdin=subprocess.PIPE, stdout=history, stderr=errors) as clients:
            try:
                self.primary.wait_until("all clients have begun", lambda: has_begun(read_history(file)), 0.2)
                yield
            finally:
                clients.kill()


def main() -> int:
    options = parse_options()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    print(f"seed {options.seed}", flush=True)
    try:
        with contextlib.ExitStack() as stack:
            moves = Moves(options, stack.enter_context(seaweed(options.out / "store")), stack.enter_context(receiver()), stack)
            moves.prepare()
            for number in range(1, options.handovers + options.failovers + 1):
                if found := moves.run(number, is_handover=number <= options.handovers):
                    raise RunError("\n".join(found[:20]))
    except (RunError, DeploymentError, OSError) as error:
        print(f"{error}\nFAILED with seed {options.seed}; histories and logs are in {options.out}")
        return 1
    shutil.rmtree(options.out)
    print(f"first write after a handover has begun: at most {max(moves.pauses):.1f} s, median {statistics.median(moves.pauses):.1f} s")
    print(f"oldest write that a failover has lost: {max(moves.ages, default=0):.1f} s; repeated webhooks: {moves.hooks.repeats}")
    print(f"PASSED: {options.handovers} handovers and {options.failovers} failovers with seed {options.seed}")
    return 0


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser("python3 -m jepsen.archive.standby", description=__doc__)
    parser.add_argument("binary", type=lambda path: Path(path).resolve(), help="the program flotilla")
    parser.add_argument("--handovers", type=int, default=20, help="at least 1 (default: 20)")
    parser.add_argument("--failovers", type=int, default=5, help="after the handovers (default: 5)")
    parser.add_argument("--seed", type=int, default=random.randrange(10**6), help="selects records, times and kills (default: random)")
    options = parser.parse_args()
    options.out = Path(tempfile.mkdtemp(prefix="flotilla-chaos-standby-"))
    return options


if __name__ == "__main__":
    sys.exit(main())
