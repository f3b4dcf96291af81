"""librdkafka, with the classic protocol and a static member. `__init__.py` describes the arguments."""
import os
import sys
import threading

from confluent_kafka import Consumer, Producer

TOPIC = "shop.orders"
with open(sys.argv[1]) as lines:
    cluster = dict(line.strip().split("=", 1) for line in lines)
total = int(sys.argv[2])
producer = Producer({**cluster, "enable.idempotence": True, "compression.type": "gzip"})


def report(verb, record):
    # One system call, because both threads report.
    os.write(1, f"{verb} {record.partition()} {record.offset()} {record.key().decode()} {record.value().decode()}\n".encode())


def on_delivery(error, record):
    if error:
        print(error, file=sys.stderr, flush=True)
        os._exit(1)
    report("wrote", record)


def write():
    for key, value in map(str.split, sys.stdin):
        producer.produce(TOPIC, value, key=key, on_delivery=on_delivery)
    producer.flush()


threading.Thread(target=write).start()
consumer = Consumer({**cluster, "group.id": "shop.python", "group.instance.id": "first", "auto.offset.reset": "earliest"})
consumer.subscribe([TOPIC])
seen = set()
while len(seen) < total:
    producer.poll(0)
    for record in consumer.consume(500, 0.1):
        if record.error():
            print(record.error(), file=sys.stderr)
        else:
            seen.add(record.value())
            report("read", record)
consumer.close()
