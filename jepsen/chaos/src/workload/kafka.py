"""librdkafka for the workload in kafka.rs. It responds to each line of JSON with another one.

  produce ADDRESSES TOPIC LIMIT_MS  [[partition, value], ...] -> [offset or error, ...]
  consume ADDRESSES TOPIC PROTOCOL  null -> {"records": [[partition, offset, value], ...], "rebalanced": [partition, ...]}
"""
import functools
import json
import sys
import time

from confluent_kafka import Consumer, Producer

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
    client = Consumer({**cluster, **session, "group.id": protocol, "group.protocol": protocol, "auto.offset.reset": "earliest"})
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


answer = producer() if role == "produce" else consumer()
print("null", flush=True)
for line in sys.stdin:
    print(json.dumps(answer(json.loads(line))), flush=True)
