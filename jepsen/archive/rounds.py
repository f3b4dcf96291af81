"""A round: load, loss of all disks, restore, and checks. Each round continues with the cluster that the previous one restored."""
import contextlib
import datetime
import random
import re
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from benches.archive.nodes import ArchivedCluster
from benches.archive.seaweed import Store
from benches.comparison.processes import RunError

from . import checker
from .history import (
    PARTITIONS,
    PLAIN,
    PRODUCERS,
    TRANSACTIONAL,
    Contents,
    History,
    read_history,
)
from .reading import read_contents, read_first

LOSS_SECONDS_MAX = 15
# Only a round that is longer than that limit can exceed it.
LONG_ROUND_EVERY = 10
RETENTION_SECONDS = 4
SETTINGS = ("broker.retention_check_ms=500",)
# With little memory, the replayed topic outgrows the caches of the nodes.
FAULT_SETTINGS = ("archive.interval_ms=500", f"archive.retention_ms={1000 * RETENTION_SECONDS}", f"node.memory_bytes_max={512 << 20}")
FAULT_RESTORE_ATTEMPTS = 3


@dataclass(frozen=True)
class Options:
    binary: Path
    rounds: int
    seed: int
    faults: bool
    out: Path


class Rounds:
    def __init__(self, options: Options, cluster: ArchivedCluster, store: Store) -> None:
        """`store` is the direct way to the archive, without faults."""
        self.options, self.cluster, self.store = options, cluster, store
        self.contents = Contents()
        self.ages: list[float] = []
        # A run in which one of these stays 0 has not tested everything.
        self.counts: Counter[str] = Counter()

    def prepare(self) -> None:
        for topic in PLAIN, TRANSACTIONAL:
            self.cluster.create_tiered_topic(topic, len(PARTITIONS), local_ms=0)
        created_ms = 1000 * time.time()
        self.cluster.wait_until("a recovery point has the topics",
                                lambda: (self.cluster.call("archive", "status")["last_point_at_ms"] or 0) > created_ms, 0.5)

    def run(self, number: int) -> list[str]:
        """Returns the violations."""
        begin, chance = time.time(), random.Random(f"{self.options.seed}/{number}")
        file = self.options.out / f"history-{number}.jsonl"
        with self.load(number, file):
            self.wait_for_disaster(number, chance)
            killed_at = self.cluster.lose_disks()
        point = self.check_last_point()
        if self.options.faults:
            self.check_oldest_point(killed_at)
        self.cluster.start()
        self.restore(point)
        history, after = read_history(file), read_contents(self.cluster.kafka_addresses)
        found = [*checker.violations(self.contents, history, after), *self.check_stored_offsets(history, after, chance)]
        losses = checker.loss_times(history, after)
        age = killed_at - min([killed_at, *losses])
        if age > LOSS_SECONDS_MAX and not self.options.faults:
            found.append(f"old loss: a write is missing that was acknowledged {age:.1f} s before the kill")
        print(f"round {number}: killed after {killed_at - begin:.1f} s, {len(after.records):,} records restored, "
              f"{len(losses):,} writes lost, the oldest {age:.1f} s old; {time.time() - begin:.0f} s in all", flush=True)
        self.count(history, after)
        self.contents = after
        self.ages.append(age)
        return found

    @contextlib.contextmanager
    def load(self, number: int, file: Path) -> Iterator[None]:
        command = [sys.executable, "-B", "-m", f"{__package__}.load", self.cluster.kafka_addresses, str(self.options.seed), str(number),
                   *(["replay"] if self.options.faults else [])]
        with file.open("w") as history, subprocess.Popen(command, stdin=subprocess.PIPE, stdout=history) as clients:
            try:
                self.cluster.wait_until("all clients have begun", lambda: clients.poll() is not None or has_begun(read_history(file)), 0.2)
                yield
                if clients.poll() is not None:
                    raise RunError(f"the clients ended with {clients.returncode}")
            finally:
                clients.kill()

    def wait_for_disaster(self, number: int, chance: random.Random) -> None:
        if self.options.faults:
            time.sleep(chance.uniform(2, 4))
            chance.choice(self.cluster.deployment.nodes).kill()
            time.sleep(chance.uniform(0, 1.5))
            self.cluster.start()
            time.sleep(chance.uniform(2, 5))
        else:
            time.sleep(chance.uniform(1, 6) + (LOSS_SECONDS_MAX if number % LONG_ROUND_EVERY == 2 else 0))
        # The request fails during an election.
        with contextlib.suppress(RunError):
            local_start = self.cluster.offset_sum(PLAIN, "local_start_offset") or 0
            self.counts["records offloaded under load"] += max(0, local_start - sum(self.contents.ends.values()))

    def check_last_point(self) -> list[str]:
        """Returns the options that select it. The command must not pass over a damaged point unless it is told to."""
        try:
            self.cluster.restore(self.store, "--check")
        except RunError as error:
            advice = re.search(r"object (points/\d+) is damaged.* with (--at=[-\w]+)", str(error))
            # Only the proxy may have damaged it.
            if not (advice and self.options.faults and f"{advice[1]} 200 flipped upload" in (self.options.out / "proxy.log").read_text()):
                raise
            self.counts["damaged last points"] += 1
            self.cluster.restore(self.store, "--check", advice[2])
            return [advice[2]]
        return []

    def check_oldest_point(self, killed_at: float) -> None:
        """A sweep must keep it."""
        oldest = datetime.datetime.fromtimestamp(killed_at - RETENTION_SECONDS, datetime.UTC)
        self.cluster.restore(self.store, "--check", "--at", oldest.isoformat(timespec="milliseconds"))

    def restore(self, point: list[str]) -> None:
        """Faults can use up the retries of a request. An operator then runs the command again."""
        for _ in range(FAULT_RESTORE_ATTEMPTS - 1 if self.options.faults else 0):
            try:
                self.cluster.restore(self.cluster.store, *point)
                return
            except RunError as error:
                if "the store is unavailable" not in str(error):
                    raise
                print(f"repeating the restore: {error}", flush=True)
                self.counts["repeated restores"] += 1
        self.cluster.restore(self.cluster.store, *point)

    def check_stored_offsets(self, history: History, after: Contents, chance: random.Random) -> Iterator[str]:
        """A new consumer begins at an offset that was noted before the loss, outside of the cluster."""
        keys = {record.key for record in after.records.values()}
        noted = self.contents.records | {seen.position: seen.record for seen in history.seen if seen.record.key in keys}
        for topic in PLAIN, TRANSACTIONAL:
            if positions := [position for position in noted if position.topic == topic]:
                position = chance.choice(positions[-100:])
                self.counts["consumers resumed"] += 1
                if (found := read_first(self.cluster.kafka_addresses, position)) != (position, noted[position]):
                    yield f"wrong offset: a consumer has resumed at {position} with {found} instead of {noted[position]}"

    def count(self, history: History, after: Contents) -> None:
        new = Counter(position.topic for position in after.records.keys() - self.contents.records.keys())
        self.counts.update({
            "plain records restored": new[PLAIN],
            "transactions restored": new[TRANSACTIONAL] // len(PARTITIONS),
            "transactions aborted": sum(one.outcome == "aborted" for one in history.transactions.values()),
            "commits of the group": len(history.commits),
        })
        if self.options.faults:
            self.counts["replays"] += history.replays


def has_begun(history: History) -> bool:
    if history.violations:
        raise RunError("\n".join(history.violations))
    committed = {one.producer for one in history.transactions.values() if one.outcome == "committed"}
    return bool(history.commits) and committed == set(PRODUCERS)
