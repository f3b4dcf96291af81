"""Changes of topics, subscriptions, groups and services. Each returns the name of its subject."""
import random
import time
from collections.abc import Callable

from .checker import DELETED, RESTORED
from .disasters import wait_for_next_point
from .history import ADMINISTRATOR
from .world import PASSED, TEAMS, Topic, World, period
from .writing import REPEATED_KEY

PARTITIONS_MAX = 4
SETTING_SECONDS = 6


def choose(world: World, chance: random.Random, *roles: str) -> Topic:
    role = chance.choice(roles)
    return chance.choice([topic for topic in world.topics.values() if topic.role == role])


def replace(world: World, topic: Topic, owner: str | None = None) -> str:
    with world.closed(topic):
        with world.removing(DELETED, topic):
            world.delete(topic)
        if owner:
            world.change_rules("revoke", topic.owner, f"all topic:{topic.name}")
            world.change_rules("grant", owner, f"all topic:{topic.name}")
            topic.owner = owner
        world.create(topic)
    return topic.incarnation


def recreate_topic(world: World, chance: random.Random) -> str:
    return replace(world, choose(world, chance, "orders", "state", "log", "events", "news"))


def pass_name(world: World, _: random.Random) -> str:
    topic = world.topics[PASSED]
    return replace(world, topic, next(team for team in TEAMS if team != topic.owner))


def recreate_service(world: World, chance: random.Random) -> str:
    return replace(world, choose(world, chance, "inbox"))


def restore_topic(world: World, chance: random.Random) -> str:
    topic = choose(world, chance, "orders", "state", "log", "events", "on")
    with period(world.history.delays, RESTORED, topic.name), world.closed(topic):
        # While leaders are elected, a deletion can be refused, and its repetition would give up the last records.
        wait_for_next_point(world.admin)
        world.delete(topic)
        time.sleep(chance.uniform(0, 4))
        world.nodes.command(ADMINISTRATOR, "restore", "--from", world.nodes.archive, "--topic", topic.name)
    return topic.name


def recreate_subscription(world: World, chance: random.Random) -> str:
    """The new one starts at the oldest record, so no loss is excused."""
    topic = choose(world, chance, "orders", "state", "events", "news", "on")
    team, name = chance.choice(list(topic.subscriptions.items()))
    if team in world.denied:
        return ""
    world.clients[team].require("DELETE", f"/v1/subscriptions/{name}", done=(404,))
    world.subscribe(team, name, topic)
    return name


def redrive(world: World, chance: random.Random) -> str:
    name, team = chance.choice(list(world.subscriptions.items()))
    return name if world.clients[team].call("POST", f"/v1/subscriptions/{name}/redrive", {}).is_ok else ""


def delete_group(world: World, chance: random.Random) -> str:
    team = chance.choice(TEAMS)
    world.clients[team].require("DELETE", f"/v1/groups/{team}.readers", done=(404,))
    return team


def delete_records(world: World, chance: random.Random) -> str:
    topic = choose(world, chance, "orders", "state", "log", "events")
    with world.removing("records deleted", topic):
        world.nodes.command(world.manager(topic), "topic", "delete-records", topic.name, "--before", "end", "--yes")
    return topic.name


def expire_records(world: World, chance: random.Random) -> str:
    topic = choose(world, chance, "orders", "state", "log")
    with world.removing("records expired", topic):
        set_for_a_while(world, topic, "retention_ms", "3000")
    return topic.name


def compact(world: World, chance: random.Random) -> str:
    topic = choose(world, chance, "state")
    with world.removing("compacted", topic, REPEATED_KEY):
        set_for_a_while(world, topic, "cleanup_policy", "compact")
    return topic.name


def set_for_a_while(world: World, topic: Topic, key: str, value: str) -> None:
    client = world.clients[world.manager(topic)]
    client.require("PATCH", f"/v1/topics/{topic.name}", {"config": {key: value}})
    time.sleep(SETTING_SECONDS)
    client.require("PATCH", f"/v1/topics/{topic.name}", {"config": {key: None}})
    # The other nodes apply the change a little later.
    time.sleep(1)


def add_partition(world: World, chance: random.Random) -> str:
    topic = choose(world, chance, "orders", "state", "log", "events", "on")
    if topic.partitions == PARTITIONS_MAX:
        return ""
    # A message id is valid in one partition, so no retry may span this change.
    with world.closed(topic):
        topic.partitions += 1
        world.clients[world.manager(topic)].require("PATCH", f"/v1/topics/{topic.name}", {"partitions": topic.partitions})
    return topic.name


EVENTS: list[Callable[[World, random.Random], str]] = [
    recreate_topic, pass_name, recreate_service, restore_topic, restore_topic, recreate_subscription, redrive, redrive, delete_group,
    delete_records, expire_records, compact, add_partition,
]
