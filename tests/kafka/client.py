"""librdkafka, with the classic protocol and a static member. `run` describes the arguments."""
import sys
import threading
import time

from confluent_kafka import Consumer, Producer

cluster = {"bootstrap.servers": sys.argv[1]}
count, total = int(sys.argv[2]), int(sys.argv[3])


def write():
    producer = Producer({**cluster, "enable.idempotence": True, "compression.type": "gzip"})
    for number in range(count):
        producer.produce("orders", f"python {number}", key=str(number % 50))
        producer.poll(0)
        time.sleep(0.001)
    producer.flush()


threading.Thread(target=write).start()
consumer = Consumer({**cluster, "group.id": "python", "group.instance.id": "first", "auto.offset.reset": "earliest"})
consumer.subscribe(["orders"])
seen = set()
while len(seen) < total:
    for record in consumer.consume(500, 0.1):
        if record.error():
            print(record.error(), file=sys.stderr)
        else:
            seen.add(record.value())
            print(record.partition(), record.offset(), record.value().decode())
consumer.close()
