"""Reads whole topics with librdkafka."""
import contextlib
import time
import zlib
from collections.abc import Iterator
from typing import Any

from tests.deployment import DeploymentError

from .checker import Log
from .librdkafka import TIMEOUT_SECONDS, Config, client

SETTINGS = {"group.id": "shop.reader", "enable.auto.commit": False, "enable.partition.eof": True, "check.crcs": True,
            "isolation.level": "read_committed", "fetch.wait.max.ms": 50, "fetch.queue.backoff.ms": 10, "fetch.max.bytes": 8 << 20}


def records(config: Config, topic: str) -> Iterator[Any]:
    with contextlib.closing(client.Consumer(config | SETTINGS)) as consumer:
        yield from read_to_end(consumer, topic)


def logs(config: Config, topic: str, *, is_compacted: bool) -> dict[int, Log]:
    with contextlib.closing(client.Consumer(config | SETTINGS)) as consumer:
        found = {index: Log(*consumer.get_watermark_offsets(client.TopicPartition(topic, index), TIMEOUT_SECONDS))
                 for index in partitions(consumer, topic)}
        for record in read_to_end(consumer, topic):
            log = found[record.partition()]
            value = record.value()
            checksum = None if value is None else zlib.crc32(value)
            log.digests[record.offset()] = hash((record.timestamp(), record.key(), checksum, *(record.headers() or ())))
            if is_compacted and value is None:
                log.live.pop(record.key(), None)
            elif is_compacted:
                log.live[record.key()] = record.offset()
    return found


def partitions(consumer: Any, topic: str) -> set[int]:
    return set(consumer.list_topics(topic, TIMEOUT_SECONDS).topics[topic].partitions)


def read_to_end(consumer: Any, topic: str) -> Iterator[Any]:
    unread = partitions(consumer, topic)
    consumer.assign([client.TopicPartition(topic, index, client.OFFSET_BEGINNING) for index in unread])
    advanced_at = time.monotonic()
    while unread:
        if batch := consumer.consume(1000, 0.1):
            advanced_at = time.monotonic()
        elif time.monotonic() - advanced_at > TIMEOUT_SECONDS:
            raise DeploymentError(f"the partitions {sorted(unread)} of {topic} cannot be read to their ends")
        for record in batch:
            if not record.error():
                yield record
            elif record.error().code() == client.KafkaError._PARTITION_EOF:
                unread.discard(record.partition())
            else:
                raise DeploymentError(f"cannot read {topic}: {record.error()}")
