"""The cost of one CreateTopics request. A run lasts until the nodes are idle."""
import socket
import struct
import time
import uuid

from .flotilla import Flotilla
from .loads import Readings
from .processes import Reading, RunError
from .session import Session

REPLICAS = 3
PARTITIONS = 4
WARM_UP_RUNS = 4
# A cluster is idle when it has used less than this share of one core for a sample.
IDLE_CORES = 0.5
SAMPLE_SECONDS = 0.5
SAMPLES_MAX = 120


def creation(count: int, session: Session, system: str) -> Readings:
    """The topics are not deleted, so this must be the last load of its cluster."""
    cluster = session.cluster(system)
    for _ in range(WARM_UP_RUNS):
        measure(cluster, count)
    while True:
        yield measure(cluster, count)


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
        raise RunError(f"{addresses} did not create all topics: {response[:300]!r}")
    return seconds


def wait_until_idle(cluster: Flotilla) -> None:
    for _ in range(SAMPLES_MAX):
        before = cluster.cpu_seconds()
        time.sleep(SAMPLE_SECONDS)
        if cluster.cpu_seconds() - before < SAMPLE_SECONDS * IDLE_CORES:
            return
    raise RunError(f"{cluster.label} does not become idle")


def measure(cluster: Flotilla, count: int) -> Reading:
    before = cluster.cpu_seconds()
    seconds = create_topics(cluster.kafka_addresses, count, PARTITIONS)
    wait_until_idle(cluster)
    return {"response": 1000 * seconds, "cpu_until_idle": 1000 * (cluster.cpu_seconds() - before)}
