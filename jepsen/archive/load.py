"""The clients of one round: load ADDRESSES SEED ROUND [replay]

They write their history to stdout until they are killed. They have their own process, because librdkafka does not close
promptly without its cluster.
"""
import contextlib
import functools
import itertools
import json
import random
import sys
import threading
import time
from collections.abc import Callable
from typing import Any

import confluent_kafka as kafka  # type: ignore[import-not-found, unused-ignore]

from .history import (
    GROUP,
    PARTITIONS,
    PLAIN,
    PRODUCERS,
    TRANSACTIONAL,
    Commit,
    Outcome,
    Position,
    Record,
    Seen,
    Transaction,
)
from .reading import (
    client_settings,
    new_consumer,
    poll,
    position_of,
    read_to_end,
    record_of,
)

RECORDS_PER_SECOND = 100
# One burst in each round makes a partition busy enough for objects of its own.
BURST_RECORDS = 10
BURST_RECORD_BYTES = 250_000
ABORT_PROBABILITY = 0.25
COMMIT_INTERVAL_SECONDS = 0.2
REPLAY_PAUSE_SECONDS = 0.2
OUTPUT_LOCK = threading.Lock()


class Load:
    def __init__(self, addresses: str, seed: str, round_name: str) -> None:
        self.addresses, self.seed, self.round_name = addresses, f"{seed}-{round_name}", round_name
        # Of partition 0 of the plain topic.
        self.acknowledged_end = 0

    def produce(self) -> None:
        producer = kafka.Producer(client_settings(self.addresses) | {"enable.idempotence": True, "linger.ms": 50})
        chance = random.Random(self.seed)
        burst_start, busy = chance.randrange(4 * RECORDS_PER_SECOND), chance.choice(PARTITIONS)
        for number in itertools.count():
            is_burst = 0 <= number - burst_start < BURST_RECORDS
            partition, size = (busy, BURST_RECORD_BYTES) if is_burst else (chance.choice(PARTITIONS), chance.randint(1, 1000))
            self.send(producer, PLAIN, partition, f"{self.round_name}-{number}", chance.randbytes(size))
            time.sleep(1 / RECORDS_PER_SECOND)
            producer.poll(0)

    def transact(self, name: str) -> None:
        producer, chance = kafka.Producer(client_settings(self.addresses) | {"transactional.id": name}), random.Random(self.seed + name)
        with contextlib.closing(new_consumer(self.addresses, name)) as consumer:
            group = consumer.consumer_group_metadata()
        producer.list_topics(TRANSACTIONAL)
        producer.init_transactions()
        offset = 0
        for number in itertools.count():
            while self.acknowledged_end <= offset:
                time.sleep(0.01)
            offset = self.acknowledged_end
            transaction = Transaction(f"{self.round_name}-{name}-{number}", name, offset, "open", time.time())
            try:
                self.run_transaction(producer, group, transaction, chance)
            except kafka.KafkaException as error:
                if not error.args[0].txn_requires_abort():
                    raise
                producer.abort_transaction()
                log_outcome(transaction, "aborted")

    def run_transaction(self, producer: Any, group: object, transaction: Transaction, chance: random.Random) -> None:
        log_outcome(transaction, "open")
        producer.begin_transaction()
        for partition in PARTITIONS:
            self.send(producer, TRANSACTIONAL, partition, f"{transaction.name}/{partition}", chance.randbytes(200))
            # Most recovery points then fall into a transaction.
            time.sleep(chance.uniform(0, 0.04))
        producer.send_offsets_to_transaction([kafka.TopicPartition(PLAIN, 0, transaction.offset)], group)
        producer.flush()
        if chance.random() < ABORT_PROBABILITY:
            log_outcome(transaction, "aborted")
            producer.abort_transaction()
        else:
            log_outcome(transaction, "committing")
            producer.commit_transaction()
            log_outcome(transaction, "committed")

    def consume(self) -> None:
        consumer = new_consumer(self.addresses, GROUP, reset="earliest")
        consumer.subscribe([PLAIN])
        while True:
            deadline = time.monotonic() + COMMIT_INTERVAL_SECONDS
            while time.monotonic() < deadline:
                if (message := poll(consumer)) is not None and not message.error():
                    log("seen", Seen(position_of(message), record_of(message.key(), message.value()), time.time()))
            # A commit fails during a rebalance, and if nothing is new.
            with contextlib.suppress(kafka.KafkaException):
                for one in consumer.commit(asynchronous=False):
                    if one.offset >= 0 and not one.error:
                        log("commit", Commit(one.partition, one.offset, time.time()))

    def replay(self) -> None:
        consumer = new_consumer(self.addresses)
        logged: set[tuple[Position, Record]] = set()
        while True:
            for found in read_to_end(consumer, [Position(PLAIN, partition, 0) for partition in PARTITIONS]):
                if found not in logged:
                    logged.add(found)
                    log("seen", Seen(*found, time.time()))
            consumer.unassign()
            log("replay", time.time())
            time.sleep(REPLAY_PAUSE_SECONDS)

    def send(self, producer: Any, topic: str, partition: int, key: str, value: bytes) -> None:
        record = record_of(key.encode(), value)

        def on_delivery(error: object, message: Any) -> None:
            if error:
                print(f"record {key} has failed: {error}", file=sys.stderr)
                return
            log("seen", Seen(position_of(message), record, time.time()))
            if (topic, partition) == (PLAIN, 0):
                self.acknowledged_end = message.offset() + 1

        log("sent", record)
        producer.produce(topic, value, key, partition, on_delivery=on_delivery)


def main() -> None:
    load = Load(*sys.argv[1:4])
    clients: dict[str, Callable[[], None]] = {"the plain producer": load.produce, "the group": load.consume}
    clients |= {f"producer {name}": functools.partial(load.transact, name) for name in PRODUCERS}
    if "replay" in sys.argv[4:]:
        clients["the replay"] = load.replay
    threading.excepthook = lambda ended: log("violation", f"client failed: {threading.current_thread().name}: {ended.exc_value!r}")
    for name, client in clients.items():
        threading.Thread(target=client, name=name, daemon=True).start()
    # The pipe closes if the parent is killed.
    sys.stdin.read()


def log_outcome(transaction: Transaction, outcome: Outcome) -> None:
    log("transaction", transaction._replace(outcome=outcome, time=time.time()))


def log(kind: str, event: object) -> None:
    with OUTPUT_LOCK:
        print(json.dumps([kind, event]), flush=True)


if __name__ == "__main__":
    main()
