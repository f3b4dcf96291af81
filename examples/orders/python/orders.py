"""Produces and consumes with Kafka's client."""

import json
from collections.abc import Generator
from dataclasses import asdict, dataclass

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer

RESULT_TOPICS = ["invoices", "shipments", "reminders", "billing_errors", "shipping_errors"]


@dataclass
class Order:
    id: str
    total: int


def place(bootstrap: str, orders: list[Order]) -> None:
    """Returns when all orders are stored."""
    producer = Producer(
        {
            "bootstrap.servers": bootstrap,
            "enable.idempotence": True,
            "partitioner": "murmur2_random",  # the same partition for a key as other clients
        }
    )
    errors: list[KafkaError | None] = []
    for order in orders:
        value = json.dumps(asdict(order))
        producer.produce("orders", value, key=order.id, on_delivery=lambda error, _: errors.append(error))
    producer.flush()
    for error in filter(None, errors):
        raise KafkaException(error)


def follow(bootstrap: str) -> Generator[tuple[str, bytes], None, None]:
    """Yields the topic and the value of each result, as a member of a consumer group."""
    consumer = Consumer(
        {
            "bootstrap.servers": bootstrap,
            "group.id": "dashboard",
            "auto.offset.reset": "earliest",
            "isolation.level": "read_committed",
            "enable.auto.offset.store": False,
        }
    )
    consumer.subscribe(RESULT_TOPICS)
    try:
        while True:
            record = consumer.poll(1)
            if record is None:
                continue
            if record.error():
                raise KafkaException(record.error())
            yield record.topic() or "", record.value() or b""
            consumer.store_offsets(record)  # only a handled record may be committed
    finally:
        consumer.close()
