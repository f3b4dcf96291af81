"""A round injects each fault once under load, and ends in a disaster that loses acknowledged registrations."""
import itertools
import random
import time

from benches.comparison.processes import RunError, wait_until
from jepsen.teams.client import Client
from jepsen.teams.disasters import wait_for_next_point, wait_for_replicas
from jepsen.teams.history import ADMINISTRATOR
from jepsen.teams.nodes import NODES, Nodes

from .clients import Clients
from .history import History

# Some faults end before the election, and some after it.
FAULT_SECONDS = (1, 7)
# The clients get this many new ids between two faults, and before a disaster.
PROGRESS_IDS = 30
LEADER_ATTEMPTS = 30


class Schedule:
    def __init__(self, nodes: Nodes, history: History, seed: int) -> None:
        key = nodes.caller(ADMINISTRATOR).key()
        self.nodes = nodes
        self.history = history
        self.admin = Client(nodes.http, key)
        self.clients = Clients(nodes.registry, key, history, seed)
        self.chance = random.Random(seed)

    def run(self, rounds: int) -> None:
        disasters = self.chance.sample([self.recover, self.restore], 2)
        for disaster in itertools.islice(itertools.cycle(disasters), rounds):
            with self.clients.running():
                self.inject_faults()
            wait_for_replicas(self.admin)
            # Each node catches up before it responds, so any of them can be the survivor.
            for node in NODES:
                self.clients.list_versions(node)
            self.history.disasters[self.clients.phase + 1] = disaster.__name__
            disaster()
            wait_for_replicas(self.admin)
        with self.clients.running():
            self.wait_for_progress()
        self.history.final_lists = {node: self.clients.list_versions(node) for node in NODES}

    def inject_faults(self) -> None:
        faults = [(self.kill, "node"), (self.kill, "leader"), (self.kill, "all"), (self.pause, "node"), (self.pause, "leader")]
        self.wait_for_progress()
        for fault, target in self.chance.sample(faults, len(faults)):
            victims = NODES if target == "all" else (self.leader() if target == "leader" else self.chance.choice(NODES),)
            self.note(f"{fault.__name__} {target}: {', '.join(map(str, victims))}")
            fault(victims, self.chance.uniform(*FAULT_SECONDS))
            self.wait_for_progress()

    def kill(self, victims: tuple[int, ...], seconds: float) -> None:
        self.nodes.kill(*victims)
        time.sleep(0 if victims == NODES else seconds)
        self.nodes.start(*victims)

    def pause(self, victims: tuple[int, ...], seconds: float) -> None:
        for node in victims:
            self.nodes.node(node).pause()
        time.sleep(seconds)
        for node in victims:
            self.nodes.node(node).resume()

    def recover(self) -> None:
        """The survivor is down while the others assign their last ids."""
        nodes = self.nodes
        survivor = self.chance.choice(NODES)
        lost = [node for node in NODES if node != survivor]
        self.note(f"recover from node {survivor}")
        nodes.kill(survivor)
        self.lose_under_load(*lost)
        nodes.recover_from(survivor)
        nodes.start(survivor)
        nodes.start(*lost)

    def restore(self) -> None:
        self.note("restore")
        # The next point may have begun before the last registration.
        for _ in range(2):
            wait_for_next_point(self.admin)
        self.lose_under_load(*NODES)
        self.nodes.start(*NODES)
        self.nodes.command(ADMINISTRATOR, "restore", "--from", self.nodes.archive, "--take-over")

    def lose_under_load(self, *lost: int) -> None:
        with self.clients.running():
            self.wait_for_progress()
            self.nodes.kill(*lost)
        self.nodes.wipe(*lost)

    def leader(self) -> int:
        for _ in range(LEADER_ATTEMPTS):
            if leader := self.admin.require("GET", "/v1/cluster").get("metadata_leader"):
                return int(leader)
            time.sleep(1)
        raise RunError(f"the metadata has had no leader for {LEADER_ATTEMPTS} s")

    def wait_for_progress(self) -> None:
        def ids() -> int:
            return len({seen.id for seen in self.history.observations.copy()})

        goal = ids() + PROGRESS_IDS
        wait_until(f"{PROGRESS_IDS} more schemas are registered", lambda: ids() >= goal)

    def note(self, text: str) -> None:
        print(f"{time.strftime('%T', time.gmtime())} {text}", flush=True)
