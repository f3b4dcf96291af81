"""The loss of two disks, and of all. The writers pause before, so that no loss of a message has to be excused."""
import random
import time

from benches.comparison.processes import RunError, wait_until
from tests.deployment import CommandError

from .checker import CLUSTER_RESTORED
from .client import Client
from .history import ADMINISTRATOR
from .nodes import NODES
from .world import TEAMS, World, period

# For the followers and the connectors to catch up.
QUIET_SECONDS = 5
REPLICAS_SECONDS = 600
REBALANCE_ATTEMPTS = 12


def recover(world: World, chance: random.Random) -> str:
    nodes = world.nodes
    survivor = chance.choice(NODES)
    lost = [node for node in NODES if node != survivor]
    with period(world.history.delays, "recover", ""):
        with world.closed(*world.topics.values()):
            time.sleep(QUIET_SECONDS)
            wait_for_replicas(world.admin)
            nodes.kill(*NODES)
            nodes.wipe(*lost)
            nodes.recover_from(survivor)
            nodes.start(survivor)
        nodes.start(*lost)
        rebalance(world)
        repair_connectors(world)
        wait_for_replicas(world.admin)
    return f"node {survivor}"


def restore_cluster(world: World, _: random.Random) -> str:
    nodes = world.nodes
    with world.closed(*world.topics.values()):
        time.sleep(QUIET_SECONDS)
        # The next point may have begun before this moment.
        for _point in range(2):
            wait_for_next_point(world.admin)
        with period(world.history.delays, CLUSTER_RESTORED, ""):
            nodes.kill(*NODES)
            nodes.wipe(*NODES)
            nodes.start(*NODES)
            nodes.command(ADMINISTRATOR, "restore", "--from", nodes.archive, "--take-over")
            for name, team in world.subscriptions.items():
                world.clients[team].require("POST", f"/v1/subscriptions/{name}/resume")
            for team in TEAMS:
                world.clients[team].require("POST", f"/v1/connectors/{team}.capture/resume")
            repair_connectors(world)
    return "all nodes"


def rebalance(world: World) -> None:
    """The command fails with `VERSION_CONFLICT` if the placement changes meanwhile, as it can while the empty nodes join."""
    for attempts_left in reversed(range(REBALANCE_ATTEMPTS)):
        time.sleep(QUIET_SECONDS)
        try:
            world.nodes.command(ADMINISTRATOR, "cluster", "rebalance", "--yes")
            return
        except CommandError:
            if not attempts_left:
                raise


def wait_for_replicas(admin: Client) -> None:
    """Any node can be stopped when each partition has three complete replicas."""
    deadline = time.monotonic() + REPLICAS_SECONDS
    while not all(admin.call("GET", f"/v1/cluster/nodes/{node}/can-stop").is_ok for node in NODES):
        if time.monotonic() > deadline:
            raise RunError(f"some partitions still lack replicas after {REPLICAS_SECONDS} s")
        time.sleep(3)


def wait_for_next_point(admin: Client) -> None:
    def last_point() -> object:
        return admin.require("GET", "/v1/archive")["last_point_at_ms"]

    previous = last_point()
    wait_until("the archive has a new point", lambda: last_point() != previous, 1)


def repair_connectors(world: World) -> None:
    """Follows the runbook: a connector that has stopped copies its table again."""
    time.sleep(QUIET_SECONDS)
    for team in TEAMS:
        connector = world.clients[team].require("GET", f"/v1/connectors/{team}.capture")
        if connector["state"] == "stopped":
            world.nodes.command(team, "connector", "resnapshot", f"{team}.capture")
