"""Short loads that compare builds of Flotilla. Each prepares its nodes, and then yields a reading whenever it is its turn."""
import itertools
import math
import os
import time
from collections.abc import Callable, Generator, Iterable
from pathlib import Path

from . import machine, tools
from .flotilla import Flotilla
from .processes import Client, Reading, parse_reading, run
from .session import Session

Readings = Generator[Reading, None, None]

PARTITIONS = 12
RECORD_BYTES = 1024
# Limits the disk space of a run that lasts for a given time.
RUN_BYTES_MAX = 1_500_000_000
KCAT_FILE_RECORDS = 100_000
# With its default queue, librdkafka pauses for a second whenever it has 64 MB.
KCAT_QUEUE = ("-X", "queued.max.messages.kbytes=1000000", "-X", "queued.min.messages=1000000")
# As in kafka/Transactions.java.
TRANSACTION_PARTITIONS = 3
# Gives the number of records of a run. The floor has no limit on its rate.
FLOOR_RECORDS_PER_SECOND = 2_000
GROUP_PARTITIONS = 100
GROUP_RECORDS = 1_500_000


def new_node_memory(session: Session, system: str) -> Readings:
    """Each node is one reading."""
    cluster = session.cluster(system)
    session.wait_for_age(cluster)
    for pid in cluster.pids():
        yield {"memory": machine.memory_mb(pid)}


def single(session: Session, system: str) -> Readings:
    cluster, count, pauses = session.cluster(system), int(400 * session.options.seconds), session.options.pauses
    program = tools.python(), tools.BENCHES / "kafka/single.py"
    for warm_up in itertools.chain([3 * count], itertools.repeat(count // 5)):
        with cluster.topic(1) as topic:
            session.settle()
            with Client(*program, cluster.kafka_addresses, topic, warm_up, count, pauses) as client:
                reading = follow(cluster, count, client.lines())
            cluster.check_count(topic, 1, warm_up + count + pauses)
        yield reading


def or_floor(load: Callable[[Session, str], Readings], session: Session, system: str) -> Readings:
    return floor(session) if system == "floor" else load(session, system)


def floor(session: Session) -> Readings:
    count = math.ceil(FLOOR_RECORDS_PER_SECOND * session.options.seconds)
    with Client(tools.floor(), session.directory) as program:

        def measure() -> Reading:
            session.settle()
            program.send(count)
            return parse_reading(list(program.lines())[-1])

        measure()
        while True:
            yield measure()


def kcat_produce(session: Session, system: str) -> Readings:
    cluster = session.cluster(system)
    file, count = kcat_file(session)

    def measure() -> Reading:
        with cluster.topic(PARTITIONS) as topic:
            reading = with_cost(session, cluster, count, lambda: rate_of(count, lambda: cluster.kcat("-P", "-t", topic, "-l", file)))
            cluster.check_count(topic, PARTITIONS, count)
        return reading

    measure()
    while True:
        yield measure()


def kcat_replay(session: Session, system: str) -> Readings:
    cluster = session.cluster(system)
    file, file_records = kcat_file(session)
    copies = round(1000 * session.options.replay_megabytes / file_records)
    count = copies * file_records
    with cluster.topic(PARTITIONS) as topic:
        for _ in range(copies):
            cluster.kcat("-P", "-t", topic, "-l", file)
        cluster.check_count(topic, PARTITIONS, count)

        def replay() -> Reading:
            # kcat ends only when it has this number of records. The offset is a number, so that no lookup precedes the first fetch.
            return rate_of(count, lambda: cluster.kcat("-C", "-t", topic, "-o", 0, "-c", count, "-f", "", *KCAT_QUEUE))

        replay()
        while True:
            yield with_cost(session, cluster, count, replay)


def transactions(producers: int, session: Session, system: str) -> Readings:
    cluster = session.cluster(system)

    def measure() -> Reading:
        with cluster.topic(TRANSACTION_PARTITIONS) as topic:
            session.settle()
            printed = session.java.run("transactions", cluster.kafka_addresses, topic, producers, session.options.seconds)
        return parse_reading(printed.splitlines()[-1])

    measure()
    while True:
        yield measure()


def own_produce(size: int, window: int, session: Session, system: str) -> Readings:
    cluster = session.cluster(system)

    def measure(count: int) -> Reading:
        with cluster.topic(1) as topic:
            reading = with_cost(session, cluster, count, lambda: cluster.produce(topic, count, size, window))
            cluster.check_count(topic, 1, count)
        return reading

    yield from timed_runs(session, size, max(200, 3 * window), measure)


def own_replay(session: Session, system: str) -> Readings:
    cluster, count = session.cluster(system), 1000 * session.options.replay_megabytes
    with cluster.topic(1) as topic:
        cluster.produce(topic, count)
        session.settle()
        cluster.replay(topic, count)
        while True:
            yield with_cost(session, cluster, count, lambda: cluster.replay(topic, count))


def group_restarts(session: Session, system: str) -> Readings:
    cluster, file = session.cluster(system), session.directory / "keyed"
    file.write_text("".join(f"{number}:{'x' * 100}\n" for number in range(GROUP_RECORDS)))
    with cluster.topic(GROUP_PARTITIONS) as topic:
        cluster.kcat("-P", "-t", topic, "-K", ":", "-l", file, "-X", "linger.ms=500")
        cluster.check_count(topic, GROUP_PARTITIONS, GROUP_RECORDS)
        while True:
            session.settle()
            yield {protocol: float(run(*tools.java(), "Restarts", cluster.kafka_addresses, topic, protocol, timeout=600))
                   for protocol in ("classic", "consumer")}


def leader_killed(session: Session, system: str) -> Readings:
    cluster = session.cluster(system)
    while True:
        with cluster.topic(1) as topic:
            session.settle()
            producer, consumer = run(*tools.java(), "Silences", cluster.kafka_addresses, topic, *cluster.pids()).split()
            cluster.restart_killed()
        yield {"producer_silence": float(producer), "consumer_silence": float(consumer)}


def timed_runs(session: Session, size: int, first_count: int, measure: Callable[[int], Reading]) -> Readings:
    """Two short runs warm up. The rate of a run gives the number of records of the next one."""

    def measure_after(previous: Reading, seconds: float) -> Reading:
        return measure(max(first_count, min(int(previous["rate"] * seconds), RUN_BYTES_MAX // size)))

    reading = measure_after(measure(first_count), session.options.seconds / 2)
    while True:
        reading = measure_after(reading, session.options.seconds)
        yield reading


def with_cost(session: Session, cluster: Flotilla, count: int, load: Callable[[], Reading]) -> Reading:
    session.settle()
    before = cluster.cpu_seconds()
    return load() | cost(cluster, count, before)


def follow(cluster: Flotilla, count: int, lines: Iterable[str]) -> Reading:
    """For clients that say when their measured part begins and ends."""
    before, reading = 0.0, {}
    for line in lines:
        if line == "measuring":
            before = cluster.cpu_seconds()
        elif line == "measured":
            reading = cost(cluster, count, before)
        elif line.startswith("{"):
            reading |= parse_reading(line)
    return reading


def cost(cluster: Flotilla, count: int, cpu_seconds_before: float) -> Reading:
    return {"records": count, "cpu": 1e6 * (cluster.cpu_seconds() - cpu_seconds_before) / count, "memory": cluster.memory_mb()}


def rate_of(count: int, action: Callable[[], object]) -> Reading:
    begin = time.monotonic()
    action()
    return {"rate": count / (time.monotonic() - begin)}


def kcat_file(session: Session) -> tuple[Path, int]:
    """A file with one record on each line, and their number."""
    file, count = session.directory / "lines", min(KCAT_FILE_RECORDS, 1000 * session.options.replay_megabytes)
    if not file.exists():
        file.write_text("".join(os.urandom(RECORD_BYTES // 2).hex() + "\n" for _ in range(count)))
    return file, count
