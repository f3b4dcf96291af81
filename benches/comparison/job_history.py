"""Checks the history that the workers of queues/jobs.go append to one file.

An event is a line `WORKER EVENT JOB... .`. A worker writes `receiving`, `rejecting` and `accepting` before its call. It writes
`received` and the outcomes of its acceptances after the response. So a call took effect between its two lines, and no clock is needed.
"""
import collections
from collections.abc import Collection

from .processes import Reading, RunError

# A prime, so that slow and poisonous jobs are spread over the keys. The job before job N of the same key is N - KEYS.
KEYS = 9_973
SPECIAL_PERIOD = 2_000
SPECIAL_KINDS = {250: "slow", 750: "malformed", 1_250: "slow", 1_750: "failing"}
POISONOUS = ("malformed", "failing")
EXAMPLES_MAX = 5


def kind_of(job: int) -> str:
    return SPECIAL_KINDS.get(job % SPECIAL_PERIOD, "plain")


class JobHistory:
    def __init__(self, count: int) -> None:
        self.count = count
        self.position = 0
        self.deliveries = 0
        # The position of each worker's last `receiving`.
        self.call_began: dict[str, int] = {}
        # By job, the positions of its first delivery and of the first confirmation of its acceptance.
        self.received_at: dict[int, int] = {}
        self.confirmed_at: dict[int, int] = {}
        # Jobs that a worker has begun to accept or reject.
        self.ending: set[int] = set()
        # Jobs that were not in `ending` when the next job of their key was delivered.
        self.overtaken: set[int] = set()
        self.settled: set[int] = set()
        # By worker, the acceptances without a response.
        self.unanswered: dict[str, set[int]] = {}
        self.violations: dict[str, list[int]] = collections.defaultdict(list)

    def add(self, line: str) -> None:
        """Ignores a line that a kill has cut short."""
        if not line.endswith(" ."):
            return
        worker, event, *words = line.split()[:-1]
        jobs = list(map(int, words))
        self.position += 1
        if event == "receiving":
            self.call_began[worker] = self.position
        elif event == "received":
            for job in jobs:
                self.on_delivery(job, self.call_began[worker])
        elif event == "rejecting":
            self.ending.update(jobs)
        elif event == "accepting":
            self.ending.update(jobs)
            self.unanswered[worker] = set(jobs)
        else:
            self.unanswered[worker].difference_update(jobs)
            self.on_outcome(event, jobs)

    def on_delivery(self, job: int, call_began: int) -> None:
        self.deliveries += 1
        self.received_at.setdefault(job, self.position)
        if self.confirmed_at.get(job, call_began) < call_began:
            self.violations["delivered after their acceptance was confirmed"].append(job)
        if self.received_at.get(job + KEYS, call_began) < call_began:
            self.violations["delivered after the next job of their key"].append(job)
        if job >= KEYS and job - KEYS not in self.ending:
            self.overtaken.add(job - KEYS)

    def on_outcome(self, outcome: str, jobs: list[int]) -> None:
        if outcome == "settled":
            self.violations["confirmed as settled twice"] += self.settled.intersection(jobs)
            self.settled.update(jobs)
        if outcome in ("settled", "already_finished"):
            for job in jobs:
                self.confirmed_at.setdefault(job, self.position)

    def verify(self, dead_letters: Collection[int]) -> Reading:
        """Call it when the queue reports all jobs as finished. Each job counts in one of the first four figures."""
        dead = set(dead_letters)
        confirmed = self.confirmed_at.keys() - dead
        unanswered = set[int]().union(*self.unanswered.values()) - confirmed - dead
        # A job that has used up its attempts ends without an acceptance or a rejection.
        exhausted = {job for job in dead if kind_of(job) != "malformed"}
        violations: dict[str, Collection[int]] = {
            **self.violations,
            "neither accepted nor dead letters": set(range(self.count)) - confirmed - unanswered - dead,
            "both settled and dead letters": self.settled & dead,
            "dead letters without a delivery": dead - self.received_at.keys(),
            "unfinished when the next job of their key was delivered": self.overtaken - exhausted,
        }
        if found := [f"{len(jobs):,} jobs were {what}, such as {sorted(jobs)[:EXAMPLES_MAX]}" for what, jobs in violations.items() if jobs]:
            raise RunError("; ".join(found))
        return {"settled": len(self.settled), "already_finished": len(confirmed - self.settled), "unanswered": len(unanswered),
                "dead_letters": len(dead), "redeliveries": self.deliveries - len(self.received_at)}
