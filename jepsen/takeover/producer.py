"""producer PROPERTIES TOPIC: like Producer.java, with librdkafka. A consumer in a group beside it prints what it receives."""
import functools
import itertools
import select
import sys
import time
from pathlib import Path
from typing import Any

from confluent_kafka import Consumer, Producer  # type: ignore[import-not-found, unused-ignore]

CATCH_UP_SECONDS_MAX = 90


def report(value: str, error: object, _message: object) -> None:
    print(f"dropped {value} {error}" if error else f"stored {value} {1000 * time.time():.0f}", flush=True)


def receive(consumer: Any, timeout: float) -> set[str]:
    values = {message.value().decode() for message in consumer.consume(500, timeout) if not message.error()}
    for value in values:
        print(f"received {value}", flush=True)
    return values


def main() -> None:
    settings: dict[str, Any] = dict(line.split("=", 1) for line in Path(sys.argv[1]).read_text().splitlines())
    topic = sys.argv[2]
    producer = Producer(settings)
    consumer = Consumer({**settings, "group.id": topic, "auto.offset.reset": "earliest"})
    consumer.subscribe([topic])
    awaited = set()
    for number in itertools.count():
        if select.select([sys.stdin], [], [], 0.01)[0]:
            break
        value = f"librdkafka-{number}"
        producer.produce(topic, value, value, on_delivery=functools.partial(report, value))
        producer.poll(0)
        awaited.add(value)
        awaited -= receive(consumer, 0)
    producer.flush()
    deadline = time.time() + CATCH_UP_SECONDS_MAX
    while awaited and time.time() < deadline:
        awaited -= receive(consumer, 0.2)


if __name__ == "__main__":
    main()
