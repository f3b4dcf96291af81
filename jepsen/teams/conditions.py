"""States that last while events occur. Each yields the name of its subject."""
import contextlib
import random
import time
from collections.abc import Callable, Iterator

import confluent_kafka as kafka  # type: ignore[import-not-found, unused-ignore]

from .events import choose, replace
from .history import Outcome
from .nodes import NODES
from .world import NEWS, SHARED, TEAMS, World, period
from .writing import Writer

Condition = Callable[[World, random.Random], contextlib.AbstractContextManager[str]]

KAFKA_SECONDS = 30
RELEASE_SECONDS = 60
SURPLUS_BYTES = 768 * 1024


@contextlib.contextmanager
def node_down(world: World, chance: random.Random) -> Iterator[str]:
    node = chance.choice(NODES)
    with period(world.history.delays, "node down", ""):
        world.nodes.node(node).kill()
        yield str(node)
        world.nodes.start(node)


@contextlib.contextmanager
def access_lost(world: World, chance: random.Random) -> Iterator[str]:
    team = chance.choice(TEAMS)
    rules = [f"deny-{action} topic:{team}.*" for action in ("consume", "publish")]
    with period(world.history.delays, "access lost", f"{team}."):
        world.change_rules("grant", team, *rules)
        world.denied.add(team)
        yield team
        world.change_rules("revoke", team, *rules)
        world.denied.remove(team)


@contextlib.contextmanager
def open_transaction(world: World, chance: random.Random) -> Iterator[str]:
    topic = choose(world, chance, "orders", "log", "events")
    team = topic.owner or chance.choice(TEAMS)
    is_committed = chance.random() < 0.6
    writer = Writer(world, team, random.Random(chance.random()))
    producer = kafka.Producer({
        "bootstrap.servers": ",".join(world.nodes.kafka), "security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN",
        "sasl.username": team, "sasl.password": world.clients[team].key, "log_level": 0,
        "transactional.id": f"{team}.open", "transaction.timeout.ms": 120_000, "message.timeout.ms": KAFKA_SECONDS * 1000,
    })
    with period(world.history.delays, "open transaction", topic.name):
        producer.init_transactions(2 * KAFKA_SECONDS)
        producer.begin_transaction()
        message = writer.begin("transaction", topic)
        producer.produce(topic.name, f'{{"id": "{message.id}"}}', message.key)
        producer.flush(2 * KAFKA_SECONDS)
        yield topic.name
        outcome: Outcome = "unknown" if is_committed else "aborted"
        try:
            if is_committed:
                producer.commit_transaction(KAFKA_SECONDS)
                outcome = "accepted"
            else:
                producer.abort_transaction(KAFKA_SECONDS)
        except kafka.KafkaException as error:
            print(f"the transaction of {message.id} has not ended: {error}", flush=True)
            world.clients[team].call("POST", f"/v1/transactions/{team}.open/abort")
        writer.end(message, outcome)


@contextlib.contextmanager
def quota_full(world: World, chance: random.Random) -> Iterator[str]:
    team = chance.choice(TEAMS)
    with filled(world, chance, team, f"{team}.bulk"):
        yield team


@contextlib.contextmanager
def shared_topic_full(world: World, chance: random.Random) -> Iterator[str]:
    team = chance.choice(TEAMS)
    with filled(world, chance, team, SHARED):
        yield team


@contextlib.contextmanager
def filled(world: World, chance: random.Random, team: str, name: str) -> Iterator[None]:
    with excess(world, team):
        Writer(world, team, random.Random(chance.random())).fill(world.topics[name], world.quota_bytes + SURPLUS_BYTES)
        yield
        replace(world, world.topics[name])


@contextlib.contextmanager
def slow_subscription(world: World, chance: random.Random) -> Iterator[str]:
    """Red writes more than its quota to a topic with a size limit. Blue holds these records back, so only blue may be refused."""
    topic = world.topics[NEWS]
    blue = world.clients["blue"]
    subscription = {"name": "blue.slow", "topic": NEWS, "endpoint": f"{world.endpoint}/blue.slow", "config": {"paused": "true"}}
    with excess(world, "blue"):
        blue.require("POST", "/v1/subscriptions", subscription, done=(409,))
        with world.removing("size limit", topic):
            Writer(world, "red", random.Random(chance.random())).fill(topic, world.quota_bytes + SURPLUS_BYTES)
        yield NEWS
        blue.require("DELETE", "/v1/subscriptions/blue.slow", done=(404,))
        blue.require("DELETE", "/v1/topics/blue.slow_errors", done=(404,))


@contextlib.contextmanager
def excess(world: World, team: str) -> Iterator[None]:
    """Ends when the cluster has noticed that the space is free. Refusals after `RELEASE_SECONDS` are violations."""
    with period(world.history.excesses, "over quota", team):
        yield
        deadline = time.monotonic() + RELEASE_SECONDS
        while stored_bytes(world, team) >= world.quota_bytes and time.monotonic() < deadline:
            time.sleep(2)


def stored_bytes(world: World, team: str) -> int:
    uses = world.clients[team].require("GET", "/v1/quota-usage")["uses"]
    return int(next(use["used"] for use in uses if use["quota"] == "stored_bytes"))


# A round has one condition of each list at most, and they begin in this order.
TRANSACTIONS: list[Condition] = [open_transaction]
PRESSURES: list[Condition] = [quota_full, shared_topic_full, slow_subscription]
OUTAGES: list[Condition] = [node_down, access_lost]
