"""Writes at full speed to the reference deployment, whose nodes each have the limits of a basic cloud volume."""
import json
import sys
import time
from dataclasses import dataclass

from tests.deployment import Deployment, DiskLimit

from ..comparison import machine
from ..comparison.cluster import NODE_COUNT
from ..comparison.loads import PARTITIONS, Readings
from ..comparison.processes import Client, Reading, RunError
from ..comparison.session import Session
from .clients import ENDLESS_RECORDS, RECORD_BYTES, TOPIC, Keyed
from .run import FREE_MEGABYTES_MIN
from .systems import Flotilla, Placement

LIMIT = DiskLimit(bytes_per_second=125 * 10**6, operations_per_second=3_000)
# Until then, the journal grows, and takes more than the sealer writes.
WARM_UP_SECONDS = 60
MEASURED_SECONDS = 60
QUICK_SECONDS = 3


@dataclass(frozen=True)
class Counts:
    seconds: float
    records: int
    # The sum of the leader epochs, each of which is an election.
    epochs: int
    written_bytes: int
    read_bytes: int


def readings(session: Session, column: str) -> Readings:
    while True:
        session.require_disk(FREE_MEGABYTES_MIN)
        session.settle()
        with session.scratch_directory() as directory, Deployment(session.binary(column), Placement.REFERENCE.options(), directory) as deployment:
            system = Flotilla(deployment)
            system.prepare(Keyed(partitions=PARTITIONS))
            for node, process in zip(deployment.nodes, system.processes(), strict=True):
                node.host.limit_disk(process, LIMIT)
            reading = measure(system, is_quick=session.options.is_quick)
            system.check_replicas()
        yield reading


def measure(system: Flotilla, *, is_quick: bool) -> Reading:
    deployment = system.deployment
    start = count(system)
    with deployment.clients.entered():
        producer = Client(*deployment.team.command("bench", "produce", "--topic", TOPIC, "--record-size", RECORD_BYTES, "--records", ENDLESS_RECORDS))
    with producer:
        time.sleep(QUICK_SECONDS if is_quick else WARM_UP_SECONDS)
        if not is_quick and not system.is_journal_full():
            raise RunError(f"the load has not filled the journal of each node in {WARM_UP_SECONDS} s")
        print("    measuring", file=sys.stderr, flush=True)
        before = count(system)
        time.sleep(QUICK_SECONDS if is_quick else MEASURED_SECONDS)
        after = count(system)
        if producer.process.poll() is not None:
            raise RunError(f"the producer has ended: {producer.stop()[-1500:]}")
    possible_bytes = LIMIT.bytes_per_second * (after.seconds - before.seconds)
    return {
        "rate": (after.records - before.records) / (after.seconds - before.seconds),
        "payload_to_limit": (after.records - before.records) * RECORD_BYTES / possible_bytes,
        "written_to_limit": (after.written_bytes - before.written_bytes) / NODE_COUNT / possible_bytes,
        "read_to_limit": (after.read_bytes - before.read_bytes) / NODE_COUNT / possible_bytes,
        "elections": after.epochs - start.epochs,
    }


def count(system: Flotilla) -> Counts:
    partitions = json.loads(system.deployment.team.run("--output", "json", "topic", "describe", TOPIC))["topics"][0]["partitions"]
    return Counts(
        seconds=time.monotonic(),
        records=sum(partition["high_watermark"] for partition in partitions),
        epochs=sum(partition["leader_epoch"] for partition in partitions),
        written_bytes=machine.written_bytes(system.directory),
        read_bytes=sum(map(machine.disk_read_bytes, system.pids())),
    )
