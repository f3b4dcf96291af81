"""librdkafka for the workloads with Kafka's clients. It responds to each line of JSON with another one.

  produce ADDRESSES TOPIC LIMIT_MS  [[partition, value], ...] -> [offset or error, ...]
  consume ADDRESSES TOPIC PROTOCOL  null -> {"records": [[partition, offset, value], ...], "rebalanced": [partition, ...]}
  transact ADDRESSES TOPIC ID       {"init": timeout_ms}, {"records": [[partition, value], ...], "offset": n} or {"commit": bool}
                                    -> null or error
  share ADDRESSES TOPIC GROUP       null -> [{"partition", "offset", "key", "value", "attempt"}, ...], as soon as there are records
                                    ["accept", "release" or "reject" for each of them] -> [null or error, ...]
"""
import functools
import json
import sys
import time
from collections.abc import Callable
from typing import Any

from confluent_kafka import (
    AcknowledgeType,
    Consumer,
    KafkaException,
    Producer,
    ShareConsumer,
    TopicPartition,
)

STEP_TIMEOUT_S = 8

role, addresses, topic, option = sys.argv[1:]
# Connections that were cut silently are noticed within seconds.
cluster = {"bootstrap.servers": addresses, "socket.timeout.ms": 5000, "socket.connection.setup.timeout.ms": 3000, "log_level": 2}


def producer():
    # With small batches, several of each partition are in flight.
    client = Producer({**cluster, "enable.idempotence": True, "batch.num.messages": 4, "message.timeout.ms": option})

    def send(records):
        outcomes = [None] * len(records)

        def on_delivery(at, error, record):
            outcomes[at] = str(error) if error else record.offset()

        for at, (partition, value) in enumerate(records):
            client.produce(topic, value, partition=partition, on_delivery=functools.partial(on_delivery, at))
        client.flush()
        return outcomes

    return send


def consumer():
    protocol = option
    session = {"session.timeout.ms": 6000, "heartbeat.interval.ms": 1000} if protocol == "classic" else {}
    client = Consumer({**cluster, **session, "group.id": f"{topic}-{protocol}", "group.protocol": protocol, "auto.offset.reset": "earliest"})
    rebalanced, later = set(), []

    def on_change(_, partitions):
        rebalanced.update(one.partition for one in partitions)

    client.subscribe([topic], on_assign=on_change, on_revoke=on_change, on_lost=on_change)

    def poll(_):
        rebalanced.clear()
        records, end = [later.pop()] if later else [], time.monotonic() + 0.3
        while not rebalanced and time.monotonic() < end:
            record = client.poll(0.05)
            if record is not None and not record.error():
                # A record after a rebalance belongs to the next answer.
                (later if rebalanced else records).append([record.partition(), record.offset(), record.value().decode(errors="replace")])
        return {"records": records, "rebalanced": sorted(rebalanced)}

    return poll


def transactor() -> Callable[[dict[str, Any]], str | None]:
    group = Consumer({**cluster, "group.id": option}).consumer_group_metadata()
    client: Any = None

    def execute(step: dict[str, Any]) -> None:
        nonlocal client
        if "init" in step:
            client = Producer({**cluster, "transactional.id": option, "transaction.timeout.ms": step["init"]})
            client.init_transactions(STEP_TIMEOUT_S)
        elif "records" in step:
            client.begin_transaction()
            for partition, value in step["records"]:
                client.produce(topic, value, partition=partition)
            # An abort drops the records that are not sent yet.
            client.flush(STEP_TIMEOUT_S)
            client.send_offsets_to_transaction([TopicPartition(topic, 0, step["offset"])], group, STEP_TIMEOUT_S)
        elif step["commit"]:
            client.commit_transaction(STEP_TIMEOUT_S)
        else:
            client.abort_transaction(STEP_TIMEOUT_S)

    def respond(step: dict[str, Any]) -> str | None:
        try:
            execute(step)
        except KafkaException as error:
            return str(error)
        return None

    return respond


def share_consumer() -> Callable[[list[str] | None], list[Any]]:
    client = ShareConsumer({**cluster, "group.id": option, "share.acknowledgement.mode": "explicit", "max.poll.records": 10})
    client.subscribe([topic])
    held: list[Any] = []

    def receive() -> list[dict[str, Any]]:
        held.clear()
        # A fetch outlasts the poll that has sent it, so all these polls are one operation.
        while not held:
            held.extend(client.poll(0.5))
        return [{"partition": record.partition(), "offset": record.offset(), "key": record.key().decode(errors="replace"),
                 "value": record.value().decode(errors="replace"), "attempt": record.delivery_count()} for record in held]

    def acknowledge(actions: list[str]) -> list[str | None]:
        for record, action in zip(held, actions, strict=True):
            client.acknowledge(record, AcknowledgeType[action.upper()])
        errors = {place.partition: str(error) if error else None for place, error in client.commit_sync(STEP_TIMEOUT_S).items()}
        return [errors.get(record.partition(), "no result") for record in held]

    return lambda actions: acknowledge(actions) if actions else receive()


answer = {"produce": producer, "consume": consumer, "transact": transactor, "share": share_consumer}[role]()
print("null", flush=True)
for line in sys.stdin:
    print(json.dumps(answer(json.loads(line))), flush=True)
