"""Measures the cost of many topics: python3 -m benches.comparison.topics BINARY [creation|growth]

creation: the time of one CreateTopics request, for three nodes of Flotilla and of Apache Kafka, which take turns. Flotilla responds
when the partitions have leaders. Kafka responds before it creates their logs, so a turn lasts until the nodes are idle.
growth: the memory and CPU time of Flotilla's nodes for 100 more topics, when they have 100 and when they have 1,000.
"""
import socket
import statistics
import struct
import sys
import time
import uuid
from pathlib import Path

from . import machine, tools
from .cluster import KafkaProtocolCluster
from .options import Options
from .session import Session

REPLICAS = 3
# The first half warms up Kafka's nodes.
TURNS = 8
# After a response, Flotilla's partitions become idle.
SETTLE_SECONDS = 2
# A cluster is idle when it has used less than this share of one core for a sample.
IDLE_CORES = 0.5
SAMPLE_SECONDS = 0.5
SAMPLES_MAX = 120


def create_topics(addresses: str, count: int, partitions: int) -> float:
    """Sends CreateTopics in version 2. Returns the seconds until the response."""
    names = [uuid.uuid4().hex.encode() for _ in range(count)]
    topics = b"".join(struct.pack(">h32sihii", len(name), name, partitions, REPLICAS, 0, 0) for name in names)
    request = struct.pack(">hhihi", 19, 2, 1, -1, count) + topics + struct.pack(">i?", 60_000, False)
    host, port = addresses.split(",")[0].split(":")
    with socket.create_connection((host, int(port)), timeout=90) as connection, connection.makefile("rb") as responses:
        begin = time.monotonic()
        connection.sendall(struct.pack(">i", len(request)) + request)
        response = responses.read(int.from_bytes(responses.read(4)))
        seconds = time.monotonic() - begin
    # Each name is followed by its error code.
    if not all(name + b"\0\0" in response for name in names):
        sys.exit(f"{addresses} did not create all topics: {response[:300]!r}")
    return seconds


def wait_until_idle(cluster: KafkaProtocolCluster) -> None:
    for _ in range(SAMPLES_MAX):
        before = cluster.cpu_seconds()
        time.sleep(SAMPLE_SECONDS)
        if cluster.cpu_seconds() - before < SAMPLE_SECONDS * IDLE_CORES:
            return
    sys.exit(f"{cluster.label} does not become idle")


def take_turn(cluster: KafkaProtocolCluster, count: int) -> tuple[float, float]:
    """Returns the time until the response, and the CPU time until the nodes are idle, in milliseconds."""
    before = cluster.cpu_seconds()
    seconds = create_topics(cluster.kafka_addresses, count, 4)
    wait_until_idle(cluster)
    return 1000 * seconds, 1000 * (cluster.cpu_seconds() - before)


def compare_creation(session: Session) -> None:
    clusters = [session.kafka_protocol(system) for system in ("flotilla", "kafka")]
    print("| Request | Flotilla | Kafka | Ratio |\n|---|---|---|---|")
    for count in 1, 100:
        turns = [[take_turn(cluster, count) for cluster in clusters] for _ in range(TURNS)][TURNS // 2:]
        for figure, name in enumerate((f"Create {count} of 4 partitions each, ms", "CPU time until the nodes are idle, ms")):
            ours, theirs = (statistics.median(turn[cluster][figure] for turn in turns) for cluster in range(len(clusters)))
            print(f"| {name} | {ours:,.2f} | {theirs:,.2f} | {ours / theirs:.2f} |", flush=True)


def memory_mb(cluster: KafkaProtocolCluster, field: str) -> float:
    """The mean of the nodes."""
    return statistics.mean(machine.memory_mb(pid, field) for pid in cluster.pids())


def measure_growth(session: Session) -> None:
    cluster = session.kafka_protocol("flotilla")
    print("| Topics of 3 partitions | `VmRSS` of a node, MB | `RssAnon`, MB | Last 100: MB | CPU time of all nodes, ms | Time, ms |")
    print("|---|---|---|---|---|---|")
    for topics in range(100, 1_101, 100):
        memory, cpu = memory_mb(cluster, "RssAnon"), cluster.cpu_seconds()
        seconds = create_topics(cluster.kafka_addresses, 100, 3)
        cpu = cluster.cpu_seconds() - cpu
        time.sleep(SETTLE_SECONDS)
        anonymous = memory_mb(cluster, "RssAnon")
        print(f"| {topics:,} | {memory_mb(cluster, 'VmRSS'):.0f} | {anonymous:.0f} | {anonymous - memory:.1f} | {1000 * cpu:.0f} "
              f"| {1000 * seconds:.0f} |", flush=True)


def main() -> None:
    measurements = {"creation": compare_creation, "growth": measure_growth}
    for name in sys.argv[2:] or measurements:
        with Session(Options(Path(sys.argv[1]).resolve(), warm_up_seconds=1), tools.CACHE) as session:
            measurements[name](session)


if __name__ == "__main__":
    main()
