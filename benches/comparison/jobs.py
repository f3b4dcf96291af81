"""Queues of Flotilla with faulty jobs, workers and nodes. Each row has one run on new nodes, and fails if a guarantee is violated."""
import contextlib
import itertools
import random
import sys
import time
from collections.abc import Iterable
from pathlib import Path
from typing import Self

from . import tools
from .cluster import NODE_COUNT
from .flotilla import Flotilla
from .job_history import KEYS, POISONOUS, JobHistory, kind_of
from .loads import PARTITIONS, Readings
from .processes import TIMEOUT_SECONDS, Client, Reading, RunError, parse_reading, run
from .queues import RECORD_BYTES, describe, subscription
from .session import Session

WORKERS = 16
WORKER_KILLS = 32
LEASE = "10s"
# A node returns before another one has taken over, or afterwards.
DOWN_SECONDS = (1, 8)
POLL_SECONDS = 0.1


class Workers:
    """The processes of the workers, and their history."""

    def __init__(self, cluster: Flotilla, queue: str, file: Path, count: int) -> None:
        file.touch()
        self.stack = contextlib.ExitStack()
        self.command = tools.queues(), "work", cluster.addresses, queue
        self.file = file
        self.events = self.stack.enter_context(file.open())
        self.last_line = ""
        self.history = JobHistory(count)
        self.numbers = itertools.count(1)
        self.running = [self.start_one() for _ in range(WORKERS)]

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.stack.close()

    def start_one(self) -> Client:
        return self.stack.enter_context(Client(*self.command, f"worker-{next(self.numbers)}", self.file))

    def replace_one(self) -> None:
        at = random.randrange(WORKERS)
        self.running[at].process.kill()
        self.running[at] = self.start_one()

    def read_events(self) -> None:
        """Fails if a worker has ended."""
        for worker in self.running:
            if worker.process.poll() is not None:
                list(worker.lines())
        *lines, self.last_line = (self.last_line + self.events.read()).split("\n")
        for line in lines:
            self.history.add(line)

    def stop(self) -> None:
        """Lets each worker finish its call."""
        for worker in self.running:
            assert worker.process.stdin
            worker.process.stdin.close()
        for worker in self.running:
            list(worker.lines())
        self.running = []
        self.read_events()
        self.history.add(self.last_line)


def keyed_jobs(session: Session, _: str) -> Readings:
    count = session.options.jobs
    with Flotilla(session.new_directory(), session.options.binary) as cluster, cluster.topic(PARTITIONS) as topic:
        produce(cluster, topic, PARTITIONS, (f"{job % KEYS}:{job} {kind_of(job)} " for job in range(count)))
        with subscription(cluster, topic, "--pull", "--ordering", "key", "--attempt-timeout", LEASE) as queue:
            with Workers(cluster, queue, cluster.directory / "history", count) as workers:
                reading = kill_until_finished(cluster, queue, workers, session.options.node_kills)
                workers.stop()
            values = run(cluster.binary, "--bootstrap", cluster.addresses, "consume", f"{queue}_errors").splitlines()
    dead_letters = [int(value.split()[0]) for value in values]
    reading |= workers.history.verify(dead_letters)
    poisonous = sum(kind_of(job) in POISONOUS for job in range(count))
    print(f"  verified: each of {count:,} jobs was accepted or is a dead letter, none was settled twice, and each key finished in order\n"
          f"  {reading['settled']:,} settled, {reading['already_finished']:,} already finished, {reading['unanswered']:,} unanswered, "
          f"{reading['dead_letters']:,} dead letters in {len(dead_letters):,} records, {poisonous:,} poisonous jobs", file=sys.stderr)
    yield reading


def held_record(session: Session, _: str) -> Readings:
    count, seconds = session.options.jobs, session.options.hold_seconds
    with Flotilla(session.new_directory(), session.options.binary) as cluster, cluster.topic(1) as topic:
        produce(cluster, topic, 1, itertools.chain(["held:"], (f"{job % KEYS}:" for job in range(count))))
        with subscription(cluster, topic, "--pull", "--ordering", "key") as queue:
            printed = run(tools.queues(), "hold", cluster.addresses, queue, count, WORKERS, seconds, timeout=seconds + TIMEOUT_SECONDS)
    reading = parse_reading(printed)
    if reading["later"] != count:
        raise RunError(f"only {reading['later']:,.0f} of {count:,} later records were accepted while the first was held for {seconds} s")
    print(f"  verified: all {count:,} later records were accepted while the first was held for {seconds} s", file=sys.stderr)
    yield reading


def produce(cluster: Flotilla, topic: str, partitions: int, records: Iterable[str]) -> None:
    """Each record is `KEY:VALUE`, and gets padding."""
    file, lines = cluster.directory / "records", [record.ljust(RECORD_BYTES, "x") + "\n" for record in records]
    file.write_text("".join(lines))
    cluster.kcat("-P", "-t", topic, "-K", ":", "-l", file, "-X", "enable.idempotence=true")
    cluster.check_count(topic, partitions, len(lines))


def kill_until_finished(cluster: Flotilla, queue: str, workers: Workers, node_kills_max: int) -> Reading:
    """The kills are spread evenly over the jobs, so that their number does not depend on the speed."""
    history = workers.history
    began = progressed_at = time.monotonic()
    node_kills = worker_kills = delivered = 0
    restart_at = None
    while delivered < history.count or describe(cluster, queue)["finished"] < history.count:
        time.sleep(POLL_SECONDS)
        workers.read_events()
        if len(history.received_at) > delivered:
            delivered, progressed_at = len(history.received_at), time.monotonic()
        elif time.monotonic() > progressed_at + TIMEOUT_SECONDS:
            raise RunError(f"no new job for {TIMEOUT_SECONDS} s, after {delivered:,} of {history.count:,}: {describe(cluster, queue)}")
        if worker_kills < min(WORKER_KILLS, (WORKER_KILLS + 1) * delivered // history.count):
            workers.replace_one()
            worker_kills += 1
        if restart_at is not None:
            if time.monotonic() >= restart_at:
                restart(cluster)
                restart_at = None
        elif node_kills < min(node_kills_max, (node_kills_max + 1) * delivered // history.count):
            # Every third kill hits a node that does not deliver.
            at = (int(describe(cluster, queue)["node"]) - 1 + (node_kills % 3 == 2)) % NODE_COUNT
            print(f"  killing node {at + 1} after {delivered:,} jobs", file=sys.stderr, flush=True)
            cluster.deployment.nodes[at].kill()
            restart_at = time.monotonic() + DOWN_SECONDS[node_kills % 2]
            node_kills += 1
    seconds = time.monotonic() - began
    restart(cluster)
    return {"job_seconds": seconds, "node_kills": node_kills, "worker_kills": worker_kills}


def restart(cluster: Flotilla) -> None:
    """Fails if a node has ended that was not killed."""
    cluster.pids()
    cluster.start()
