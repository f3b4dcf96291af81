"""Replays batches of one record from hundreds of partitions of one node: from the journal, and after they were sealed."""
import os
from pathlib import Path

from . import machine
from .flotilla import Flotilla
from .loads import KCAT_QUEUE, PARTITIONS, Readings, rate_of
from .processes import Reading, RunError
from .session import Session

TOPIC = "small"
PARTITION_COUNT = 300
RECORDS = 400_000
RECORD_BYTES = 200
ONE_RECORD_BATCHES = ("-X", "batch.num.messages=1", "-X", "sticky.partitioning.linger.ms=0")
# Records of 1 KiB for another topic, which push everything else out of the journal.
DISPLACING_RECORDS = 2_000_000


def replay(session: Session, column: str) -> Readings:
    session.require_disk(4_000)
    file = session.directory / "short-lines"
    file.write_text("".join(os.urandom(RECORD_BYTES // 2).hex() + "\n" for _ in range(RECORDS)))
    while True:
        with Flotilla(session.new_directory(), session.binary(column), node_count=1) as node:
            node.create_topic(TOPIC, PARTITION_COUNT)
            node.kcat("-P", "-t", TOPIC, "-l", file, *ONE_RECORD_BATCHES)
            node.check_count(TOPIC, PARTITION_COUNT, RECORDS)
            journal_files = journal_files_of(node)
            reading = replay_twice(session, node, "journal")
            with node.topic(PARTITIONS) as other:
                node.produce(other, DISPLACING_RECORDS)
            if journal_files & journal_files_of(node):
                raise RunError("the small batches have not left the journal")
            reading |= replay_twice(session, node, "sealed")
        yield reading


def journal_files_of(node: Flotilla) -> set[Path]:
    return set(node.directory.glob("*/journal/*.log"))


def replay_twice(session: Session, node: Flotilla, place: str) -> Reading:
    """From the disk, and then from the page cache. The node starts again first, so that it has no entries in memory."""

    def rate() -> float:
        session.settle()
        return rate_of(RECORDS, lambda: node.kcat("-C", "-t", TOPIC, "-o", 0, "-c", RECORDS, "-f", "", *KCAT_QUEUE))["rate"]

    node.kill()
    node.start()
    node.wait_for_leaders(TOPIC, PARTITION_COUNT)
    machine.evict(node.directory)
    reads_before = machine.read_operations(node.directory)
    cold = rate()
    reads = machine.read_operations(node.directory) - reads_before
    return {f"{place}_cold": cold, f"{place}_reads": reads, f"{place}_warm": rate()}
