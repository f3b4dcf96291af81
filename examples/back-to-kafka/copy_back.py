"""Copies the records that were written to Flotilla after `flotilla import kafka finish` back to Kafka, and moves the groups with them.

Usage: copy_back.py STATE_FILE FLOTILLA_PROPERTIES KAFKA_PROPERTIES [--resume]

Both files of properties are for librdkafka, and have bootstrap.servers. All producers and consumers must be stopped.
"""

import json
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from confluent_kafka import (  # type: ignore[import-not-found, unused-ignore]
    Consumer,
    ConsumerGroupTopicPartitions,
    KafkaError,
    KafkaException,
    Producer,
    TopicPartition,
)
from confluent_kafka.admin import (  # type: ignore[import-not-found, unused-ignore]
    AdminClient,
)

TIMEOUT_SECONDS = 60
RECORDS_IN_FLIGHT_MAX = 1000

Properties = dict[str, Any]


def main(state_file: str, flotilla_file: str, kafka_file: str, *flags: str) -> None:
    flotilla = read_properties(flotilla_file)
    kafka = read_properties(kafka_file)
    state = json.loads(Path(state_file).read_text())
    if state["phase"] != "finished":
        sys.exit("the import is not finished, so Kafka has everything")
    final_ends = {
        (topic["name"], index): partition["position"] for topic in state["topics"] for index, partition in enumerate(topic["partitions"])
    }
    reader = Consumer({**flotilla, "group.id": "copy-back", "enable.auto.commit": False, "enable.partition.eof": True,
                       "isolation.level": "read_committed", "auto.offset.reset": "error"})
    for topic in state["topics"]:
        if len(reader.list_topics(topic["name"], TIMEOUT_SECONDS).topics[topic["name"]].partitions) != len(topic["partitions"]):
            sys.exit(f"topic {topic['name']} has other partitions than at the finish, which this script cannot copy")
    ends = read_ends(kafka, list(final_ends))
    for (topic, index), end in ends.items():
        if end != final_ends[topic, index] and "--resume" not in flags:
            sys.exit(f"{topic}/{index} was written in Kafka after the finish. If that was this script, add --resume")

    groups = read_groups(flotilla, set(final_ends))
    producer = Producer({**kafka, "enable.idempotence": True, "compression.type": "gzip", "message.max.bytes": 16 << 20})
    for (topic, index), final_end in final_ends.items():
        committed = [offset for offsets in groups.values() for offset in offsets if (offset.topic, offset.partition) == (topic, index)]
        copy_partition(reader, producer, TopicPartition(topic, index, final_end), ends[topic, index], committed)
    reader.close()
    admin = AdminClient(kafka)
    for group, offsets in groups.items():
        altered = admin.alter_consumer_group_offsets([ConsumerGroupTopicPartitions(group, offsets)])[group].result(TIMEOUT_SECONDS)
        for offset in altered.topic_partitions:
            if offset.error:
                sys.exit(f"cannot move group {group} in {offset.topic}/{offset.partition}: {offset.error}")
    print(f"copied back: partitions: {len(final_ends)}, groups: {len(groups)}")


def copy_partition(reader: Any, producer: Any, start: Any, kafka_end: int, committed: list[Any]) -> None:
    """The new records get the offsets from `start` on without gaps. Changes each committed offset to match."""
    errors: list[Any] = []
    pending = sorted((offset for offset in committed if offset.offset > start.offset), key=lambda offset: offset.offset)
    next_offset = start.offset
    for record in read_records(reader, start):
        while pending and pending[0].offset <= record.offset():
            pending.pop(0).offset = next_offset
        if next_offset >= kafka_end:
            producer.produce(start.topic, record.value(), record.key(), start.partition, timestamp=record.timestamp()[1],
                             headers=record.headers() or [], on_delivery=lambda error, _: errors.extend([error] if error else []))
        next_offset += 1
        if len(producer) >= RECORDS_IN_FLIGHT_MAX and (producer.flush(TIMEOUT_SECONDS) or errors):
            break
    if producer.flush(TIMEOUT_SECONDS) or errors:
        sys.exit(f"cannot write {start.topic}/{start.partition} in Kafka: {errors[0] if errors else 'timeout'}")
    for offset in pending:
        offset.offset = next_offset


def read_records(reader: Any, start: Any) -> Iterator[Any]:
    reader.assign([start])
    while (record := reader.poll(TIMEOUT_SECONDS)) is not None:
        if not record.error():
            yield record
        elif record.error().code() == KafkaError._PARTITION_EOF:
            return
        else:
            raise KafkaException(record.error())
    sys.exit(f"Flotilla returns no records of {start.topic}/{start.partition}")


def read_ends(properties: Properties, partitions: list[tuple[str, int]]) -> dict[tuple[str, int], int]:
    consumer = Consumer({**properties, "group.id": "copy-back", "isolation.level": "read_uncommitted"})
    ends = {partition: consumer.get_watermark_offsets(TopicPartition(*partition), TIMEOUT_SECONDS)[1] for partition in partitions}
    consumer.close()
    return ends


def read_groups(properties: Properties, partitions: set[tuple[str, int]]) -> dict[str, list[Any]]:
    """The offsets in these partitions, without leader epochs, which mean something else in Kafka."""
    admin = AdminClient(properties)
    listed = admin.list_consumer_groups().result(TIMEOUT_SECONDS)
    if listed.errors:
        sys.exit(f"cannot list the groups: {listed.errors[0]}")
    groups = {}
    for group in (group.group_id for group in listed.valid):
        found = admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions(group)])[group].result(TIMEOUT_SECONDS)
        offsets = [one for one in found.topic_partitions if (one.topic, one.partition) in partitions and one.offset >= 0]
        if offsets:
            groups[group] = [TopicPartition(one.topic, one.partition, one.offset, one.metadata or "") for one in offsets]
    return groups


def read_properties(file: str) -> Properties:
    lines = [line.split("=", 1) for line in Path(file).read_text().splitlines() if "=" in line and not line.startswith("#")]
    return {name.strip(): value.strip() for name, value in lines}


if __name__ == "__main__":
    if len(sys.argv) < 4:
        sys.exit(__doc__)
    main(*sys.argv[1:])
