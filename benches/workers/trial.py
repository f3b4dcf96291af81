"""Cells that run at the same time. Their jobs sleep, so they need little processor time."""
import sys
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor

from ..comparison.processes import TIMEOUT_SECONDS, RunError
from .cell import Cell
from .systems import Flotilla, QueueSystem

POLL_SECONDS = 0.5
# The start of a JVM, and three heartbeats of a share consumer.
JOIN_SECONDS = 20
RESTART_INTERVAL_SECONDS = 5
OUTAGE_SECONDS = 12
# Leaders return to a node that has been up for 10 seconds.
RECOVERY_SECONDS = 15
KILLS_MIN = 3


class Trial:
    def __init__(self, system: QueueSystem, cells: Sequence[Cell]) -> None:
        self.system = system
        self.cells = cells
        self.producer = system.producer()

    def backlog(self) -> None:
        self.publish()
        self.start()

    def burst(self) -> None:
        self.start()
        time.sleep(JOIN_SECONDS)
        self.publish()

    def rolling_restart(self) -> None:
        self.begin_steady_load()
        with ThreadPoolExecutor(1) as operator:
            for node in self.system.deployment.nodes:
                note(f"restarting node {node.number}")
                restart = operator.submit(self.system.restart, node)
                self.feed_until(f"node {node.number} has restarted", restart.done)
                restart.result()
                self.feed_for(RESTART_INTERVAL_SECONDS)

    def kills(self) -> None:
        """Each kill is a sample for the queues that its node delivers."""
        assert isinstance(self.system, Flotilla)
        self.begin_steady_load()
        kills = 0
        while kills < KILLS_MIN or not all(cell.pauses for cell in self.cells):
            self.feed_for(RECOVERY_SECONDS)
            nodes = {cell: self.system.delivering_node(cell.queue) for cell in self.cells}
            node = nodes[min(self.cells, key=lambda cell: len(cell.pauses))]
            note(f"killing node {node.number}")
            killed_at = time.time()
            node.kill()
            kills += 1
            self.feed_for(OUTAGE_SECONDS)
            self.await_new_jobs()
            for cell in self.cells:
                if nodes[cell] is node:
                    cell.pauses.append(cell.history.longest_pause(killed_at, cell.active_at))
            self.system.deployment.start(node)

    def drain(self, seconds: float) -> None:
        """Work that is left after this time shows in the readings."""
        self.flush()
        deadline = time.monotonic() + seconds
        running = list(self.cells)
        while running and time.monotonic() < deadline:
            self.poll()
            running = [cell for cell in running if not cell.has_ended()]
        self.stop()

    def begin_steady_load(self) -> None:
        self.backlog()
        self.await_new_jobs()

    def await_new_jobs(self) -> None:
        counts = {cell: len(cell.history.runs) for cell in self.cells}
        self.feed_until("all queues deliver", lambda: all(len(cell.history.runs) > count for cell, count in counts.items()))

    def feed_for(self, seconds: float) -> None:
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            self.feed()

    def feed_until(self, description: str, condition: Callable[[], bool]) -> None:
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while not condition():
            if time.monotonic() > deadline:
                raise RunError(f"timed out after {TIMEOUT_SECONDS} s waiting until {description}")
            self.feed()

    def feed(self) -> None:
        for cell in self.cells:
            cell.fill(self.producer)
        self.producer.poll(0)
        self.poll()

    def poll(self) -> None:
        time.sleep(POLL_SECONDS)
        for cell in self.cells:
            cell.poll()

    def start(self) -> None:
        for cell in self.cells:
            cell.start()

    def stop(self) -> None:
        for cell in self.cells:
            cell.kill()

    def publish(self) -> None:
        for cell in self.cells:
            # Otherwise the producer looks for a new topic only once a second.
            self.producer.list_topics(cell.name, TIMEOUT_SECONDS)
            cell.fill(self.producer)
            self.flush()

    def flush(self) -> None:
        if left := self.producer.flush(TIMEOUT_SECONDS):
            raise RunError(f"{left} jobs were not stored in {TIMEOUT_SECONDS} s")


def note(text: str) -> None:
    print(time.strftime("%T"), text, file=sys.stderr, flush=True)
