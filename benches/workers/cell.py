"""One load on one system, with its own topic, queue and processes."""
import json
import subprocess
import time
from typing import Any

from tests.deployment import TEAM

from ..comparison.processes import Reading, RunError
from .history import CRASH_STATUS, History
from .load import ATTEMPTS, LEASE_MS, Load
from .programs import Programs, environment
from .systems import Flotilla, QueueSystem, check_delivery

BACKOFF_MS = 100
# A job whose acceptance was lost comes again within this time.
QUIET_SECONDS = 1.5 * LEASE_MS / 1000
STALL_SECONDS = 20
# A share consumer that has crashed can keep its partitions for so long.
SESSION_SECONDS = 45


class Cell:
    def __init__(self, load: Load, system: QueueSystem, programs: Programs) -> None:
        self.load = load
        self.system = system
        self.name = f"{TEAM}.{load.row}-{load.client}-{load.workers}"
        self.queue = f"{self.name}.{self.name}" if load.is_share_group else self.name
        self.command = programs.command(load, system.deployment, self.name)
        self.events = system.directory / f"{self.name}.jsonl"
        self.log = system.directory / f"{self.name}.log"
        self.read_bytes = 0
        self.history = History()
        self.processes: list[subprocess.Popen[bytes]] = []
        self.published = 0
        self.good_jobs: set[str] = set()
        self.crashes = 0
        self.pauses: list[float] = []
        # Since when both the jobs and the workers exist.
        self.began_at = self.active_at = time.time()

    def create(self) -> None:
        self.system.create_topic(self.name)
        if isinstance(self.system, Flotilla) and not self.load.is_share_group:
            self.system.create_queue(self.queue, self.name, attempt_timeout_ms=LEASE_MS, max_attempts=ATTEMPTS,
                                     backoff_min_ms=BACKOFF_MS, backoff_max_ms=BACKOFF_MS)
        else:
            self.system.create_share_group(self.name)

    def fill(self, producer: Any) -> None:
        """Publishes jobs until as many are unfinished as the load has."""
        if not self.published:
            self.began_at = self.active_at = time.time()
        for number in range(self.published, len(self.history.done) + self.load.jobs):
            is_poison = self.load.is_poison(number)
            job = {"id": str(number), "ms": self.load.job_ms, "do": "crash" if is_poison else "accept"}
            producer.produce(self.name, json.dumps(job), key=str(number), on_delivery=check_delivery)
            self.published += 1
            if not is_poison:
                self.good_jobs.add(str(number))

    def start(self) -> None:
        self.began_at = self.active_at = time.time()
        self.processes = [self.start_process() for _ in range(self.load.processes)]

    def poll(self) -> None:
        """Reads new events, and replaces the processes that a job has crashed."""
        with self.events.open("rb") as events:
            events.seek(self.read_bytes)
            for line in events.read().split(b"\n")[:-1]:
                self.read_bytes += len(line) + 1
                self.history.add(line.decode())
                self.active_at = time.time()
        for index, process in enumerate(self.processes):
            if (status := process.poll()) == CRASH_STATUS:
                self.crashes += 1
                self.processes[index] = self.start_process()
            elif status is not None:
                raise RunError(f"a worker of {self.name} has exited with {status}: {self.log.read_text()[-1500:]}")

    def has_ended(self) -> bool:
        quiet_seconds = time.time() - self.active_at
        if quiet_seconds < QUIET_SECONDS:
            return False
        if self.history.runs and quiet_seconds > STALL_SECONDS + (SESSION_SECONDS if self.crashes else 0):
            return True
        if isinstance(self.system, Flotilla):
            return bool(self.history.done) and self.system.is_drained(self.queue)
        return self.good_jobs <= self.history.done.keys()

    def reading(self) -> Reading:
        reading = self.history.figures(self.good_jobs, self.began_at) | {"crashes": self.crashes}
        if self.pauses:
            reading |= {"kills": len(self.pauses), "shortest_pause": min(self.pauses), "longest_pause": max(self.pauses)}
        if isinstance(self.system, Flotilla):
            letters = self.system.dead_letters(self.queue)
            reading |= {"good_letters": len(letters & self.good_jobs), "poison_letters": len(letters - self.good_jobs),
                        "undrained": not self.system.is_drained(self.queue)}
        return reading

    def kill(self) -> None:
        for process in self.processes:
            process.kill()
            process.wait()

    def delete(self) -> None:
        if isinstance(self.system, Flotilla):
            self.system.delete_queue(self.queue)
        self.system.delete_topic(self.name)

    def start_process(self) -> subprocess.Popen[bytes]:
        deployment = self.system.deployment
        with self.events.open("ab") as events, self.log.open("ab") as log:
            return deployment.clients.popen(self.command, environment=environment(deployment.team), stdout=events, stderr=log)
