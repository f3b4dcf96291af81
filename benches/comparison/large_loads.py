"""Flotilla alone with much data, many partitions and many consumers. Each load has new nodes, and uses the own client."""
import concurrent.futures
import itertools
import json
import re
import signal
import time
from collections.abc import Sequence
from functools import partial
from pathlib import Path

from . import machine
from .cluster import NODE_COUNT
from .flotilla import Flotilla, parse_report
from .loads import PARTITIONS, RECORD_BYTES, Readings, cost, kcat_file, with_cost
from .processes import Client, Reading, run
from .session import Session

TOPIC = "large"
# Records per second of the producer that runs beside a replay.
BESIDE_RATE = 5_000
JOURNAL_MEGABYTES = 2_000
START_PARTITIONS = 100
FACTORS = {"once": 1, "tenfold": 10}
# The topics of the monitor and of the audit log would add replicas, and keep the nodes from being idle.
WITHOUT_INTERNAL_TOPICS = ("monitor.interval_ms=off", "audit.enabled=off")
# The time for new partitions to become idle.
QUIET_SECONDS = 5
IDLE_TOPIC_PARTITIONS = 1_000
THREAD_LOADS = ("produce 1 KiB", "produce 128 B", "one at a time", "replay", "produce by kcat")
# Threads with a smaller share of the CPU time of their node are left out.
THREAD_PERCENT_MIN = 1


def cold_replay(session: Session, _: str) -> Readings:
    megabytes = session.options.cold_megabytes
    session.require_disk((NODE_COUNT + 1) * megabytes + NODE_COUNT * JOURNAL_MEGABYTES)
    count = records_in(megabytes)
    with new_cluster(session) as cluster:
        fill(cluster, PARTITIONS, count)
        while True:
            reading = {"fio": fio_rate(session, cluster.directory / "fio", megabytes)}
            machine.evict(cluster.directory)
            read_before = sum(map(machine.disk_read_bytes, cluster.pids()))
            alone = with_cost(session, cluster, count, lambda: cluster.replay(TOPIC, count))
            from_disk = sum(map(machine.disk_read_bytes, cluster.pids())) - read_before
            reading |= {"cold": megabytes_per_second(alone), "from_disk": 100 * from_disk / (count * RECORD_BYTES), "cpu": alone["cpu"]}
            reading["to_fio"] = reading["cold"] / reading["fio"]
            yield reading | replay_beside_producer(session, cluster, count)


def replay_beside_producer(session: Session, cluster: Flotilla, count: int) -> Reading:
    with cluster.topic(PARTITIONS) as topic:
        session.settle()
        quiet = cluster.produce(topic, int(BESIDE_RATE * session.options.seconds), RECORD_BYTES, 4096, "--rate", BESIDE_RATE)
        machine.evict(cluster.directory)
        with Client(*cluster.command("bench", "produce", "--topic", topic, "--rate", BESIDE_RATE, "--records", 10**9)) as producer:
            cluster.wait_until("the producer writes", lambda: (cluster.record_count(topic, PARTITIONS) or 0) > quiet["records"])
            replay = cluster.replay(TOPIC, count)
            producer.process.send_signal(signal.SIGINT)
            beside = parse_report(list(producer.lines())[-1])
    return {"cold_beside": megabytes_per_second(replay), "quiet_p99": quiet["p99"], "beside_p99": beside["p99"]}


def fio_rate(session: Session, file: Path, megabytes: int) -> float:
    """The better of direct reads with a deep queue, and of reads through the page cache."""
    job = ["fio", "--name=read", f"--filename={file}", f"--size={megabytes * 10**6}", "--rw=read", "--bs=1M", "--output-format=json"]
    run(*job, "--create_only=1", timeout=900)
    rates = []
    for way in ["--direct=1", "--ioengine=libaio", "--iodepth=32"], ["--invalidate=1"]:
        session.settle()
        rates.append(float(json.loads(run(*job, *way))["jobs"][0]["read"]["bw_bytes"]) / 1e6)
    return max(rates)


def large_start(session: Session, _: str) -> Readings:
    megabytes = session.options.start_megabytes
    session.require_disk(1.1 * megabytes + JOURNAL_MEGABYTES)
    count = records_in(megabytes)
    with new_cluster(session, node_count=1) as cluster:
        fill(cluster, START_PARTITIONS, count)
        while True:
            cluster.kill()
            machine.evict(cluster.directory)
            session.settle()
            begin = time.monotonic()
            cluster.start()
            ready = time.monotonic() - begin
            cluster.wait_for_leaders(TOPIC, START_PARTITIONS)
            reading = {"ready": ready, "responding": time.monotonic() - begin, "cpu_seconds": cluster.cpu_seconds()}
            cluster.check_count(TOPIC, START_PARTITIONS, count)
            yield reading | {"memory": cluster.memory_mb()}


def scale_data(session: Session, column: str) -> Readings:
    megabytes = FACTORS[column] * session.options.scale_megabytes
    session.require_disk(NODE_COUNT * (megabytes + JOURNAL_MEGABYTES))
    count = records_in(megabytes)
    while True:
        with new_cluster(session) as cluster:
            cluster.create_topic(TOPIC, PARTITIONS)
            session.settle()
            before = cluster.cpu_seconds()
            cluster.produce(TOPIC, count)
            # The nodes go on sealing after the last acknowledgement.
            session.settle()
            written = cost(cluster, count, before)
            read = with_cost(session, cluster, count, lambda: cluster.replay(TOPIC, count))
        yield {"produce_cpu": written["cpu"], "replay_cpu": read["cpu"], "memory": read["memory"]}


def scale_partitions(session: Session, column: str) -> Readings:
    partitions, count = FACTORS[column] * session.options.scale_partitions, records_in(session.options.scale_megabytes)
    while True:
        with new_cluster(session) as cluster:
            session.settle()
            memory, cpu = cluster.memory_mb(), cluster.cpu_seconds()
            cluster.create_topic(TOPIC, partitions)
            session.settle()
            reading = {"create_cpu": 1000 * (cluster.cpu_seconds() - cpu) / partitions,
                       "partition_memory": 1000 * (cluster.memory_mb() - memory) / partitions}
            cpu = cluster.cpu_seconds()
            time.sleep(session.options.seconds)
            reading["idle_cpu"] = 100 * (cluster.cpu_seconds() - cpu) / session.options.seconds
            reading["produce_cpu"] = with_cost(session, cluster, count, lambda: cluster.produce(TOPIC, count))["cpu"]
            reading["replay_cpu"] = with_cost(session, cluster, count, lambda: cluster.replay(TOPIC, count))["cpu"]
        yield reading


def many_partitions(session: Session, _: str) -> Readings:
    """A reading is a pair of runs, with many partitions and with few. Their order changes from pair to pair."""
    count = session.options.many_records
    session.require_disk(NODE_COUNT * (count * RECORD_BYTES / 1e6 + JOURNAL_MEGABYTES))

    def measure(partitions: int) -> Reading:
        session.settle()
        with new_cluster(session, settings=WITHOUT_INTERNAL_TOPICS) as cluster:
            reading = create_idle(session, cluster, {TOPIC: partitions})
            before = cluster.cpu_seconds()
            reading |= cluster.produce(TOPIC, count) | cost(cluster, count, before)
            cluster.check_count(TOPIC, partitions, count)
        return reading

    for pair in itertools.count():
        if pair % 2:
            many = measure(session.options.many_partitions)
            few = measure(PARTITIONS)
        else:
            few = measure(PARTITIONS)
            many = measure(session.options.many_partitions)
        yield {"many_to_few": many["rate"] / few["rate"], "many_rate": many["rate"], "few_rate": few["rate"],
               "many_cpu": many["cpu"], "few_cpu": few["cpu"], "many_p99": many["p99"], "few_p99": few["p99"]}


def idle_replicas(session: Session, _: str) -> Readings:
    """Each node has a replica of every partition."""
    replicas = session.options.idle_replicas
    topics = {f"idle{first}": min(IDLE_TOPIC_PARTITIONS, replicas - first) for first in range(0, replicas, IDLE_TOPIC_PARTITIONS)}
    while True:
        with new_cluster(session, settings=WITHOUT_INTERNAL_TOPICS) as cluster:
            session.wait_for_age(cluster)
            session.settle()
            before = cluster.memory_mb()
            reading = create_idle(session, cluster, topics)
            memory = cluster.memory_mb()
        yield {"partition_memory": 1000 * (memory - before) / replicas, "memory": memory} | reading


def create_idle(session: Session, cluster: Flotilla, topics: dict[str, int]) -> Reading:
    """Creates topics with the given numbers of partitions, and watches the nodes without load. No client reads a partition."""
    begin = time.monotonic()
    for name, partitions in topics.items():
        run(*cluster.command("topic", "create", name, "--partitions", partitions, "--replication-factor", NODE_COUNT))
    for name in topics:
        cluster.wait_until(f"all partitions of {name} have a leader", partial(cluster.has_leaders, name))
    created = time.monotonic() - begin
    time.sleep(QUIET_SECONDS)
    before = cluster.cpu_seconds()
    time.sleep(session.options.idle_seconds)
    return {"idle_cpu": 100 * (cluster.cpu_seconds() - before) / session.options.idle_seconds, "created": created}


def scale_consumers(session: Session, column: str) -> Readings:
    """Each consumer is a process that reads the whole topic."""
    consumers, count = FACTORS[column] * session.options.scale_consumers, records_in(session.options.scale_megabytes)
    while True:
        with new_cluster(session) as cluster, concurrent.futures.ThreadPoolExecutor(consumers) as pool:
            fill(cluster, PARTITIONS, count)
            cluster.replay(TOPIC, count)
            session.settle()
            begin, before = time.monotonic(), cluster.cpu_seconds()
            list(pool.map(cluster.replay, [TOPIC] * consumers, [count] * consumers))
            rate, read = consumers * count / (time.monotonic() - begin), cost(cluster, consumers * count, before)
        yield {"rate": rate, "replay_cpu": read["cpu"], "memory": read["memory"]}


def threads(session: Session, column: str) -> Readings:
    """For each name of threads, the share of its busiest thread in the CPU time of the busiest node."""
    cluster, count = session.cluster("flotilla"), records_in(session.options.replay_megabytes)
    while True:
        with cluster.topic(PARTITIONS) as topic:
            if column == "replay":
                cluster.produce(topic, count)
            file, _ = kcat_file(session)
            session.settle()
            before = {pid: (machine.cpu_seconds(pid), machine.thread_seconds(pid)) for pid in cluster.pids()}
            match column:
                case "produce 1 KiB":
                    cluster.produce(topic, count)
                case "produce 128 B":
                    cluster.produce(topic, 4 * count, 128, 16_384)
                case "one at a time":
                    cluster.produce(topic, count // 200, RECORD_BYTES, 1)
                case "replay":
                    cluster.replay(topic, count)
                case _:
                    cluster.kcat("-P", "-t", topic, "-l", file)
            total, pid = max((machine.cpu_seconds(pid) - then, pid) for pid, (then, _) in before.items())
            reading: Reading = {}
            for thread, seconds in machine.thread_seconds(pid).items():
                name, share = re.sub(r"[-:]?\d+$", "", thread[1]), 100 * (seconds - before[pid][1].get(thread, 0)) / total
                if share >= THREAD_PERCENT_MIN:
                    reading[f"`{name}`"] = max(share, reading.get(f"`{name}`", 0))
        yield reading


def new_cluster(session: Session, node_count: int = NODE_COUNT, settings: Sequence[str] = ()) -> Flotilla:
    return Flotilla(session.new_directory(), session.options.binary, node_count=node_count, settings=settings)


def fill(cluster: Flotilla, partitions: int, count: int) -> None:
    cluster.create_topic(TOPIC, partitions)
    cluster.produce(TOPIC, count)
    cluster.check_count(TOPIC, partitions, count)


def records_in(megabytes: int) -> int:
    return megabytes * 10**6 // RECORD_BYTES


def megabytes_per_second(reading: Reading) -> float:
    return reading["rate"] * RECORD_BYTES / 1e6
