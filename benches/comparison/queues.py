"""Workers that take the records of one partition or stream. A row writes them once, and each run has a new group, queue or consumer."""
import contextlib
import itertools
import json
import os
import time
from collections.abc import Iterator

from . import tools
from .cluster import NODE_COUNT, KafkaProtocolCluster
from .flotilla import Flotilla
from .kafka import Kafka
from .loads import Readings, cost, follow, with_own_client
from .processes import Client, Reading, parse_reading, run
from .session import Session

RECORD_BYTES = 128
# As many as fit into the default batch of Java's producer. Kafka sends whole batches, so none is larger than a worker asks for.
PRODUCER_BATCH_MAX = 100
FAILOVER_WORKERS = 4
FAILOVER_BATCH = 10
# About five seconds of work. The topic has three times as many.
FAILOVER_RECORDS = 4_000
NAMES = (f"workers{number}" for number in itertools.count(1))


def share_group(workers: int, batch: int, session: Session, system: str) -> Readings:
    cluster, count = session.kafka_protocol(system), record_count(session, batch)
    with filled_topic(session, cluster, count, batch) as topic:

        def measure() -> Reading:
            with new_group(cluster, topic) as group:
                session.settle()
                lines = session.java.lines("share", cluster.kafka_addresses, topic, group, workers, batch, count)
                return follow(cluster, count - workers * batch, lines)

        warm_at = time.monotonic() + session.options.warm_up_seconds
        measure()
        if isinstance(cluster, Kafka):
            # No other load warms up Kafka's code for share groups.
            while time.monotonic() < warm_at:
                measure()
        with cluster.flushed_queue(topic) if isinstance(cluster, Kafka) and system == "kafka-flush" else contextlib.nullcontext():
            while True:
                yield measure()


def share_failover(session: Session, system: str) -> Readings:
    cluster = session.kafka_protocol(system)
    while True:
        with filled_topic(session, cluster, 3 * FAILOVER_RECORDS, FAILOVER_BATCH) as topic, new_group(cluster, topic) as group:
            session.settle()
            try:
                for line in session.java.lines("share-failover", cluster.kafka_addresses, topic, group, FAILOVER_WORKERS, FAILOVER_BATCH,
                                               FAILOVER_RECORDS):
                    if line == "joined":
                        assert session.java.client
                        session.java.client.send(cluster.nodes[delivering_node(cluster, topic, group) - 1].pid)
            finally:
                cluster.start()
            cluster.wait_until("all replicas are in sync", lambda: are_in_sync(cluster), 0.5)
        yield parse_reading(line)


def own_workers(workers: int, batch: int, session: Session, system: str) -> Readings:
    cluster, count = with_own_client(session, system), record_count(session, batch)
    with cluster.topic(1) as topic:
        cluster.produce(topic, count, RECORD_BYTES)

        def accept_all(command: str, source: str) -> Reading:
            session.settle()
            with Client(tools.queues(), command, cluster.addresses, source, count, workers, batch) as client:
                return follow(cluster, count, client.lines())

        while True:
            if isinstance(cluster, Flotilla):
                with subscription(cluster, topic, "--pull") as queue:
                    reading = accept_all("flotilla", queue)
            else:
                reading = accept_all("nats", topic)
            yield reading


def push_rate(session: Session, system: str) -> Readings:
    """The nodes are separate from those of other rows, because they must allow an endpoint on loopback."""
    binary = session.options.baseline if system == "baseline" else session.options.binary
    assert binary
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
def filled_topic(session: Session, cluster: KafkaProtocolCluster, count: int, batch: int) -> Iterator[str]:
    file = session.directory / f"lines-{count}"
    if not file.exists():
        file.write_text("".join(os.urandom(RECORD_BYTES // 2).hex() + "\n" for _ in range(count)))
    with cluster.topic(1) as topic:
        # With acks=all, Kafka would replicate these small batches one at a time. The high watermark shows when it has replicated all.
        cluster.kcat("-P", "-t", topic, "-l", file, "-X", f"batch.num.messages={min(batch, PRODUCER_BATCH_MAX)}", "-X", "acks=1")
        cluster.wait_until(f"{topic} has {count} records", lambda: cluster.record_count(topic, 1) == count)
        yield topic


@contextlib.contextmanager
def new_group(cluster: KafkaProtocolCluster, topic: str) -> Iterator[str]:
    group = next(NAMES)
    yield group
    if isinstance(cluster, Flotilla):
        run(*cluster.command("subscription", "delete", f"{group}.{topic}", "--yes"))


@contextlib.contextmanager
def subscription(cluster: Flotilla, topic: str, *options: object) -> Iterator[str]:
    name = next(NAMES)
    run(*cluster.command("subscription", "create", name, "--topic", topic, "--from", "start", *options))
    yield name
    run(*cluster.command("subscription", "delete", name, "--yes"))


def describe(cluster: Flotilla, queue: str) -> Reading:
    return parse_reading(run(tools.queues(), "describe", cluster.addresses, queue))


def delivering_node(cluster: KafkaProtocolCluster, topic: str, group: str) -> int:
    if isinstance(cluster, Flotilla):
        return int(describe(cluster, f"{group}.{topic}")["node"])
    return int(json.loads(cluster.kcat("-L", "-J", "-t", topic))["topics"][0]["partitions"][0]["leader"])


def are_in_sync(cluster: KafkaProtocolCluster) -> bool:
    topics = json.loads(cluster.kcat("-L", "-J"))["topics"]
    return all(len(partition["isrs"]) == NODE_COUNT for topic in topics for partition in topic["partitions"])
