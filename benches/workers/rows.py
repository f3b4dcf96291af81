"""The rows with jobs that take time."""
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from .load import BATCH, LEASE_MS, LIBRARIES, SHARE_CLIENTS, Load
from .trial import Trial

CLIENTS = SHARE_CLIENTS + LIBRARIES
# A batch takes half a lease.
JOB_MS = LEASE_MS // 2 // BATCH
COUNTS = ("jobs", "runs", "lost_attempts", "good_letters")


@dataclass(frozen=True)
class Row:
    title: str
    script: Callable[[Trial], None]
    figures: Sequence[str]
    # The loads of a trial run at the same time.
    trials: Sequence[Sequence[Load]]
    systems: Sequence[str] = ("flotilla", "kafka")


def loads(row: str, clients: Sequence[str], counts: Sequence[int], jobs_per_worker: int, job_ms: int = JOB_MS) -> list[Load]:
    return [Load(row, client, workers, workers * jobs_per_worker, job_ms) for client in clients for workers in counts]


WARM_UP = loads("warm", ("librdkafka", "franz-go"), (8,), 50, job_ms=1)
ROWS = {
    "backlog": Row("Workers start on a backlog", Trial.backlog, (*COUNTS, "seconds", "working_seconds", "ratio"),
                   [loads("backlog", clients, counts, 120) for clients in (SHARE_CLIENTS, LIBRARIES) for counts in ((1, 2), (16,))]),
    "burst": Row("Jobs arrive at idle share consumers", Trial.burst, (*COUNTS, "seconds", "working_seconds", "ratio"),
                 [loads("burst", SHARE_CLIENTS, (1, 2, 16), 120)]),
    "long": Row("Jobs of three leases", Trial.backlog, (*COUNTS, "working_seconds"),
                [loads("long", LIBRARIES, (1, 2, 16), 2, 3 * LEASE_MS)]),
    "poison": Row("1 % of the jobs crash their worker", Trial.backlog, ("jobs", "not_done", "crashes", "poison_letters", "good_letters"),
                  [[Load("poison", client, 2 if client in SHARE_CLIENTS else 16, 300, 20, has_poison=True) for client in CLIENTS]]),
    "restart": Row("Rolling restart", Trial.rolling_restart, ("jobs", "repeated", "lost_attempts", "good_letters"),
                   [loads("restart", CLIENTS, (4,), 50)]),
    # With larger batches, the jobs in a client's buffer would hide a part of the pause.
    "kill": Row("SIGKILL of the delivering node", Trial.kills, ("kills", "shortest_pause", "longest_pause", "repeated", "good_letters"),
                [[Load("kill", client, 2, 150, 100, batch=1) for client in CLIENTS]], systems=("flotilla",)),
}
