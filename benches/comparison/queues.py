"""Workers that take the records of one partition. A row writes them once, and each run has a new group or queue."""
import contextlib
import itertools
import json
import os
from collections.abc import Iterator

from . import tools
from .cluster import NODE_COUNT
from .flotilla import Flotilla
from .loads import Readings, cost, follow
from .processes import Client, Reading, parse_reading, run
from .session import Session

RECORD_BYTES = 128
# As many as fit into the default batch of Java's producer. No batch is larger than a worker asks for.
PRODUCER_BATCH_MAX = 100
FAILOVER_WORKERS = 4
FAILOVER_BATCH = 10
# About five seconds of work. The topic has three times as many.
FAILOVER_RECORDS = 4_000
NAMES = (f"workers{number}" for number in itertools.count(1))


def share_group(workers: int, batch: int, session: Session, system: str) -> Readings:
    cluster, count = session.cluster(system), record_count(session, batch)
    with filled_topic(session, cluster, count, batch) as topic:

        def measure() -> Reading:
            with new_group(cluster, topic) as group:
                session.settle()
                lines = session.java.lines("share", cluster.kafka_addresses, topic, group, workers, batch, count)
                return follow(cluster, count - workers * batch, lines)

        measure()
        while True:
            yield measure()


def share_failover(session: Session, system: str) -> Readings:
    cluster = session.cluster(system)
    while True:
        with filled_topic(session, cluster, 3 * FAILOVER_RECORDS, FAILOVER_BATCH) as topic, new_group(cluster, topic) as group:
            session.settle()
            try:
                for line in session.java.lines("share-failover", cluster.kafka_addresses, topic, group, FAILOVER_WORKERS, FAILOVER_BATCH,
                                               FAILOVER_RECORDS):
                    if line == "joined":
                        assert session.java.client
                        session.java.client.send(cluster.pids()[delivering_node(cluster, topic, group) - 1])
            finally:
                cluster.restart_killed()
            cluster.wait_until("all replicas are in sync", lambda: are_in_sync(cluster), 0.5)
        yield parse_reading(line)


def own_workers(workers: int, batch: int, session: Session, system: str) -> Readings:
    cluster, count = session.cluster(system), record_count(session, batch)
    with cluster.topic(1) as topic:
        cluster.produce(topic, count, RECORD_BYTES)
        while True:
            with subscription(cluster, topic, "--pull") as queue:
                session.settle()
                with Client(tools.queues(), "flotilla", cluster.addresses, queue, count, workers, batch) as client:
                    reading = follow(cluster, count, client.lines())
            yield reading


def push_rate(session: Session, system: str) -> Readings:
    """The nodes are separate from those of other rows, because they must allow an endpoint on loopback."""
    binary = session.binary(system)
    count = session.options.push_records
    settings = ["outbound.allowed_networks=127.0.0.1/32"]
    with Flotilla(session.new_directory(), binary, session.label(system), settings=settings) as cluster, cluster.topic(1) as topic:
        cluster.produce(topic, count)
        while True:
            session.settle()
            with Client(tools.queues(), "endpoint", count) as client:
                lines = client.lines()
                url = next(lines)
                before = cluster.cpu_seconds()
                with subscription(cluster, topic, "--endpoint", url):
                    reading = parse_reading(list(lines)[-1]) | cost(cluster, count, before)
            yield reading


def record_count(session: Session, batch: int) -> int:
    return session.options.queue_single_records if batch == 1 else session.options.queue_records


@contextlib.contextmanager
def filled_topic(session: Session, cluster: Flotilla, count: int, batch: int) -> Iterator[str]:
    file = session.directory / f"lines-{count}"
    if not file.exists():
        file.write_text("".join(os.urandom(RECORD_BYTES // 2).hex() + "\n" for _ in range(count)))
    with cluster.topic(1) as topic:
        cluster.kcat("-P", "-t", topic, "-l", file, "-X", f"batch.num.messages={min(batch, PRODUCER_BATCH_MAX)}")
        cluster.check_count(topic, 1, count)
        yield topic


@contextlib.contextmanager
def new_group(cluster: Flotilla, topic: str) -> Iterator[str]:
    group = next(NAMES)
    yield group
    run(*cluster.command("subscription", "delete", f"{group}.{topic}", "--yes"))


@contextlib.contextmanager
def subscription(cluster: Flotilla, topic: str, *options: object) -> Iterator[str]:
    name = next(NAMES)
    run(*cluster.command("subscription", "create", name, "--topic", topic, "--from", "start", *options))
    yield name
    run(*cluster.command("subscription", "delete", name, "--yes"))


def describe(cluster: Flotilla, queue: str) -> Reading:
    return parse_reading(run(tools.queues(), "describe", cluster.addresses, queue))


def delivering_node(cluster: Flotilla, topic: str, group: str) -> int:
    return int(describe(cluster, f"{group}.{topic}")["node"])


def are_in_sync(cluster: Flotilla) -> bool:
    topics = json.loads(cluster.kcat("-L", "-J"))["topics"]
    return all(len(partition["isrs"]) == NODE_COUNT for topic in topics for partition in topic["partitions"])
