"""A round injects each fault once under load, on a random node, and repairs that node before the next one."""
import random
import time
from collections.abc import Callable
from functools import partial

from tests.deployment import CommandError, Deployment, DeploymentError, wait_until

from .clients import PARTITIONS, TOPIC, Clients
from .history import History, Outcome, Start
from .volumes import SETTING, Volume, Volumes

VOLUMES: tuple[Volume, ...] = ("data", "journal")
# The clients get this many acknowledgements between two steps.
PROGRESS_RECORDS = 200
# A move is interrupted up to this often in a row.
INTERRUPTIONS_MAX = 2


class Schedule:
    def __init__(self, deployment: Deployment, history: History, seed: int) -> None:
        self.deployment = deployment
        self.history = history
        self.nodes = [Volumes(deployment, node) for node in deployment.nodes]
        self.clients = Clients(deployment, history, seed)
        self.chance = random.Random(seed)

    def run(self, rounds: int) -> None:
        self.deployment.admin.run("--timeout=60s", "topic", "create", TOPIC, "--partitions", PARTITIONS)
        with self.clients.writing():
            for victim in self.nodes:
                self.move_journal(victim)
                self.wait_for_replicas()
            for _ in range(rounds):
                self.inject_faults()
        # The records must then come from the files.
        self.kill_all()
        self.wait_for_replicas()
        self.history.final_reads = {node.number: self.clients.read_all(node) for node in self.deployment.nodes}

    def inject_faults(self) -> None:
        faults: list[Callable[[Volumes], None]] = [self.kill, lambda _: self.kill_all(), self.rebuild_and_move, self.use_foreign_journal]
        for fault in (self.empty, self.use_recent_copy, self.use_copy_of_earlier_start):
            faults += [partial(fault, volume) for volume in VOLUMES]
        # It takes up to 20 s.
        faults.append(partial(self.use_old_copy, self.chance.choice(VOLUMES)))
        for inject in self.chance.sample(faults, len(faults)):
            inject(self.chance.choice(self.nodes))
            self.wait_for_replicas()
            self.wait_for_progress()

    def kill(self, victim: Volumes) -> None:
        victim.node.kill()
        self.wait_for_progress()
        self.require_start(victim, "a kill")

    def kill_all(self) -> None:
        self.note("all nodes are killed")
        self.deployment.kill()
        self.deployment.start()

    def rebuild_and_move(self, victim: Volumes) -> None:
        """The node is first rebuilt with its journal in the data directory."""
        victim.node.kill()
        del victim.node.settings[SETTING]
        self.repair(victim)
        self.wait_for_replicas()
        self.move_journal(victim)

    def move_journal(self, victim: Volumes) -> None:
        self.wait_for_progress()
        victim.node.kill()
        for share in [self.chance.random() for _ in range(self.chance.randint(1, INTERRUPTIONS_MAX))]:
            is_interrupted = victim.interrupt_move(share)
            self.history.interruptions.append(is_interrupted)
            if not is_interrupted:
                break
        self.require_start(victim, "a kill during the move of its journal")

    def empty(self, volume: Volume, victim: Volumes) -> None:
        victim.node.kill()
        victim.empty(volume)
        self.start_and_repair(victim, f"the loss of its {volume}", "refused")

    def use_foreign_journal(self, victim: Volumes) -> None:
        other = self.chance.choice([node for node in self.nodes if node is not victim])
        copy = other.snapshot("journal")
        victim.node.kill()
        victim.replace("journal", copy)
        self.start_and_repair(victim, f"getting the journal of node {other.node.number}", "refused")

    def use_recent_copy(self, volume: Volume, victim: Volumes) -> None:
        copy = victim.snapshot(volume)
        self.wait_for_progress()
        victim.node.kill()
        victim.replace(volume, copy)
        self.start_and_repair(victim, f"getting its {volume} of the last seconds", None)

    def use_old_copy(self, volume: Volume, victim: Volumes) -> None:
        copy = victim.snapshot(volume)
        # A crash can leave the two directories one mark apart.
        for _ in range(2):
            victim.wait_for_mark()
        victim.node.kill()
        victim.replace(volume, copy)
        self.start_and_repair(victim, f"getting its {volume} of two marks ago", "refused")

    def use_copy_of_earlier_start(self, volume: Volume, victim: Volumes) -> None:
        copy = victim.snapshot(volume)
        victim.node.stop()
        self.require_start(victim, "a stop")
        self.wait_for_progress()
        victim.node.kill()
        victim.replace(volume, copy)
        self.start_and_repair(victim, f"getting its {volume} of an earlier start", "refused")

    def start_and_repair(self, victim: Volumes, fault: str, expected: Outcome | None) -> None:
        if self.start(victim, fault, expected) == "started":
            # The node gets the time to do harm.
            self.wait_for_progress()
        self.repair(victim)

    def repair(self, victim: Volumes) -> None:
        victim.kill_if_running()
        victim.empty(*VOLUMES)
        self.require_start(victim, "the replacement of both volumes")

    def require_start(self, victim: Volumes, fault: str) -> None:
        if self.start(victim, fault, "started") != "started":
            raise DeploymentError(f"the run cannot continue without node {victim.node.number}")

    def start(self, victim: Volumes, fault: str, expected: Outcome | None) -> Outcome:
        outcome = victim.start()
        self.history.starts.append(Start(victim.node.number, fault, outcome, expected))
        self.note(f"node {victim.node.number} has {outcome} after {fault}")
        return outcome

    def wait_for_replicas(self) -> None:
        """As the manual says, before the next disk may be replaced."""
        def is_healthy() -> bool:
            try:
                self.deployment.admin.run("cluster", "status", "--check")
            except CommandError:
                return False
            return True

        self.deployment.wait_until("all replicas are healthy", is_healthy, interval=0.2)

    def wait_for_progress(self) -> None:
        goal = len(self.history.acknowledged) + PROGRESS_RECORDS
        # Not that of the deployment, which fails when a node with a wrong volume exits.
        wait_until(f"{PROGRESS_RECORDS} more records are acknowledged", lambda: len(self.history.acknowledged) >= goal)

    def note(self, text: str) -> None:
        print(f"{time.strftime('%T', time.gmtime())} {text}", flush=True)
