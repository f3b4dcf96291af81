"""Reads a cluster with librdkafka."""
import contextlib
import hashlib
import time
from collections.abc import Iterator
from typing import Any

import confluent_kafka as kafka  # type: ignore[import-not-found, unused-ignore]

from benches.comparison.processes import RunError

from .history import (
    GROUP,
    PARTITIONS,
    PLAIN,
    PRODUCERS,
    TRANSACTIONAL,
    Contents,
    Position,
    Record,
)

TIMEOUT_SECONDS = 60
# Clients retry after these. Any other error of a consumer, such as a wrong checksum or an offset out of range, is a violation.
RETRIED_ERRORS = {"KAFKA_STORAGE_ERROR", "_TRANSPORT"}


def client_settings(addresses: str) -> dict[str, Any]:
    return {"bootstrap.servers": addresses, "log_level": 2, "reconnect.backoff.max.ms": 500}


def new_consumer(addresses: str, group: str = "unused", reset: str = "error") -> Any:
    return kafka.Consumer(client_settings(addresses) | {
        "group.id": group, "auto.offset.reset": reset, "enable.auto.commit": False, "enable.partition.eof": True, "check.crcs": True,
        "isolation.level": "read_committed", "fetch.wait.max.ms": 100, "session.timeout.ms": 6000, "heartbeat.interval.ms": 1000,
    })


def read_contents(addresses: str) -> Contents:
    contents = Contents()
    with contextlib.closing(new_consumer(addresses)) as consumer:
        starts = [Position(topic, partition, 0) for topic in (PLAIN, TRANSACTIONAL) for partition in PARTITIONS]
        contents.records = dict(read_to_end(consumer, starts))
        for partition in PARTITIONS:
            contents.ends[partition] = consumer.get_watermark_offsets(kafka.TopicPartition(PLAIN, partition), TIMEOUT_SECONDS)[1]
    for group in GROUP, *PRODUCERS:
        with contextlib.closing(new_consumer(addresses, group)) as consumer:
            committed = consumer.committed([kafka.TopicPartition(PLAIN, partition) for partition in PARTITIONS], TIMEOUT_SECONDS)
            contents.offsets |= {(group, one.partition): one.offset for one in committed if one.offset >= 0}
    return contents


def read_first(addresses: str, start: Position) -> tuple[Position, Record] | None:
    with contextlib.closing(new_consumer(addresses)) as consumer:
        return next(read_to_end(consumer, [start]), None)


def read_to_end(consumer: Any, starts: list[Position]) -> Iterator[tuple[Position, Record]]:
    """Fails if offsets do not increase, or if the plain topic has a gap."""
    consumer.assign([kafka.TopicPartition(*start) for start in starts])
    remaining = {(start.topic, start.partition): start.offset for start in starts}
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while remaining:
        if time.monotonic() > deadline:
            raise RunError(f"a consumer has received nothing for {TIMEOUT_SECONDS} s at {remaining}")
        if (message := poll(consumer)) is None or (partition := (message.topic(), message.partition())) not in remaining:
            continue
        position, expected = position_of(message), remaining.pop(partition)
        if position.offset < expected or (position.topic == PLAIN and position.offset > expected):
            raise RunError(f"gap or repetition: a consumer has reached {position} instead of offset {expected}")
        if not message.error():
            remaining[partition], deadline = position.offset + 1, time.monotonic() + TIMEOUT_SECONDS
            yield position, record_of(message.key(), message.value())


def poll(consumer: Any) -> Any:
    """A record, the end of a partition, or None."""
    message = consumer.poll(0.1)
    if message is None or not message.error() or message.error().name() == "_PARTITION_EOF":
        return message
    if message.error().name() in RETRIED_ERRORS:
        return None
    raise RunError(f"a consumer has failed at {position_of(message)}: {message.error()}")


def position_of(message: Any) -> Position:
    return Position(message.topic(), message.partition(), message.offset())


def record_of(key: bytes, value: bytes) -> Record:
    return Record(key.decode(errors="replace"), hashlib.sha256(value).hexdigest()[:16])
