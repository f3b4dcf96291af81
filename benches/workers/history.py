"""The runs of the jobs of one queue, and the figures that follow from them. Times are seconds since 1970.

All workers follow the drivers in tests/libraries. A job is {"id": "7", "ms": 150, "do": "accept"}. Its worker prints the event
`start`, and sleeps. It then exits with 70 if "do" is "crash", and otherwise prints `done` and accepts the job. An event is one line:
{"event": "start", "id": "7", "attempt": 1, "at_ms": 1700000000000}.
"""
import itertools
import json
from collections.abc import Collection
from typing import NamedTuple

from ..comparison.processes import Reading

CRASH_STATUS = 70


class Run(NamedTuple):
    started_at: float
    attempt: int


class History:
    def __init__(self) -> None:
        self.runs: dict[str, list[Run]] = {}
        # When each job was first done.
        self.done: dict[str, float] = {}

    def add(self, line: str) -> None:
        event = json.loads(line)
        if event["event"] == "start":
            self.runs.setdefault(event["id"], []).append(Run(event["at_ms"] / 1000, event["attempt"]))
        elif event["event"] == "done":
            self.done.setdefault(event["id"], event["at_ms"] / 1000)

    def figures(self, good_jobs: Collection[str], began_at: float) -> Reading:
        """There are no times unless all good jobs were done."""
        started = [self.runs[job] for job in good_jobs if job in self.runs]
        figures: Reading = {
            "jobs": len(good_jobs),
            "not_done": sum(job not in self.done for job in good_jobs),
            "repeated": sum(len(runs) - 1 for runs in started),
            # A good job never fails, so each attempt before its last one was lost, whether a worker has seen it or not.
            "lost_attempts": sum(max(run.attempt for run in runs) - 1 for runs in started),
        }
        if not figures["not_done"]:
            end = max(self.done.values())
            figures |= {"seconds": end - began_at, "working_seconds": end - self.first_starts()[0]}
        return figures

    def longest_pause(self, start: float, end: float) -> float:
        """The longest time in which no new job began. Repetitions are no progress."""
        times = [start, *(at for at in self.first_starts() if start < at < end), end]
        return max(later - earlier for earlier, later in itertools.pairwise(times))

    def first_starts(self) -> list[float]:
        return sorted(min(runs).started_at for runs in self.runs.values())
