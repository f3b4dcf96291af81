"""Takes a running cluster through the steps of a year."""

import itertools
import re
import time
from concurrent.futures import ThreadPoolExecutor

from tests.deployment import Deployment, Node

from .client import Client
from .clock import Clock
from .sampling import SAMPLE_SECONDS, scrape, take_sample
from .step import Step
from .verdict import Sample
from .workloads import create_workloads

KILL_AFTER_SECONDS = 1
# For leaderships to return to a restarted node, and for Raft groups to become idle.
SETTLE_SECONDS_MIN = 3
STORAGE_COUNTERS = ("flotilla_storage_sealed_written_bytes_total", "flotilla_storage_rewritten_bytes_total")


class Year:
    def __init__(self, deployment: Deployment, clock: Clock, empty_node: Node) -> None:
        self.deployment = deployment
        self.clock = clock
        self.empty_node = empty_node
        self.workloads = create_workloads(deployment)
        self.victims = itertools.cycle(deployment.nodes[1:])

    def run_step(self, step: Step, seconds: float) -> Sample:
        """A slow machine takes longer, and does the same work."""
        sample_at = time.monotonic() + seconds - SAMPLE_SECONDS
        self.clock.advance(self.deployment, step.day)
        with ThreadPoolExecutor(len(self.workloads)) as pool:
            runs = [pool.submit(workload.run, step) for workload in self.workloads]
            if step.has_kill:
                time.sleep(KILL_AFTER_SECONDS)
                next(self.victims).kill()
                self.deployment.start()
        for run in runs:
            run.result()
        self.deployment.wait_until("node 1 leads the metadata", self._depose_other_leader, interval=1)
        if step.ends_month:
            for workload in self.workloads:
                workload.verify(step)
        time.sleep(max(SETTLE_SECONDS_MIN, sample_at - time.monotonic()))
        self.deployment.check()
        return take_sample(self.deployment, self.empty_node, step)

    def missing_storage_work(self) -> list[str]:
        metrics = scrape(self.deployment, self.deployment.nodes[0])
        return [f"{name} of node 1 has not risen" for name in STORAGE_COUNTERS if not re.search(rf"^{name} [1-9]", metrics, re.MULTILINE)]

    def missing_expiries(self, step: Step) -> list[str]:
        counts = {type(workload).__name__: workload.remains_of(step) for workload in self.workloads}
        return [f"{name}: {count} of month {step.month} are still there" for name, count in counts.items() if count]

    def _depose_other_leader(self) -> bool:
        """Returns whether node 1 leads the metadata. That role has more work and more metrics, so it must be the same in all samples."""
        leader: int | None = Client(self.deployment.admin).request("GET", "/v1/cluster")["metadata_leader"]
        if leader and leader != 1:
            print(f"killing node {leader}, which leads the metadata", flush=True)
            self.deployment.nodes[leader - 1].kill()
            self.deployment.start()
        return leader == 1
