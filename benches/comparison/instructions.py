"""Counts the instructions of the nodes with callgrind. Unlike a time, this count hardly depends on the machine or on its load."""
import re
import time
from pathlib import Path

from tests.deployment import Options

from . import tools
from .cluster import NODE_COUNT, Cluster
from .loads import Readings
from .processes import RunError, run
from .session import Session

TOPIC = "counted"
RECORDS = 2_000
IDLE_SECONDS = 5
# Nodes start without instrumentation, which is several times faster.
CALLGRIND = ("valgrind", "--tool=callgrind", "--instr-atstart=no", "--fair-sched=yes", "--callgrind-out-file=callgrind.%p")
# The monitor and the audit log would write too. The other settings keep the slow nodes from holding elections.
SETTINGS = {"monitor.interval_ms": "off", "audit.enabled": "off", "raft.election_min_ms": 4_500, "raft.election_max_ms": 7_500}
# Otherwise a node would execute itself again to set it, and so leave callgrind.
ENVIRONMENT = {"MALLOC_ARENA_MAX": "8"}


def one_at_a_time(session: Session, column: str) -> Readings:
    """What idle nodes execute in the same time is subtracted."""
    options = Options(nodes=NODE_COUNT, settings=SETTINGS, environment=ENVIRONMENT, wrapper=CALLGRIND)
    while True:
        with Cluster(session.new_directory(), session.binary(column), options) as cluster:
            cluster.deployment.admin.run("--timeout=120s", "topic", "create", TOPIC, "--partitions", 1)
            run("callgrind_control", "--instr=on", *cluster.pids())
            produce(cluster, RECORDS // 10)
            take_count(cluster)
            began = time.monotonic()
            produce(cluster, RECORDS)
            busy = take_count(cluster)
            ended = time.monotonic()
            time.sleep(IDLE_SECONDS)
            idle_per_second = take_count(cluster) / (time.monotonic() - ended)
        yield {"instructions": (busy - idle_per_second * (ended - began)) / RECORDS / 1000}


def produce(cluster: Cluster, count: int) -> None:
    run(tools.python(), tools.BENCHES / "kafka/single.py", cluster.kafka_addresses, TOPIC, 0, count - 1, 1)


def take_count(cluster: Cluster) -> int:
    """The instructions of all nodes since the previous call."""
    run("callgrind_control", "--dump", *cluster.pids())
    dumps = list(cluster.directory.glob("callgrind.*.*"))
    if len(dumps) != NODE_COUNT:
        raise RunError(f"callgrind has written {len(dumps)} counts for {NODE_COUNT} nodes")
    return sum(map(take_total, dumps))


def take_total(dump: Path) -> int:
    found = re.search(r"^totals: (\d+)", dump.read_text(errors="replace"), re.MULTILINE)
    if not found:
        raise RunError(f"{dump} has no total")
    dump.unlink()
    return int(found[1])
