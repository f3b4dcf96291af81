"""The topics and their records."""
import random
import threading
from typing import Any

from tests.deployment import DeploymentError

from .librdkafka import TIMEOUT_SECONDS, Config, client
from .source import Source

# The share of each codec in the bytes. gzip takes the most processor time.
CODECS = {"none": 0.37, "gzip": 0.03, "snappy": 0.2, "lz4": 0.2, "zstd": 0.2}
BULK = "shop.bulk-"
PAYMENTS = "shop.payments"
STOCK = "shop.stock"
WORDS = "shop.words"
COUNTS = "shop.counts"
PARTITIONS = {PAYMENTS: 16, STOCK: 9, WORDS: 3, COUNTS: 3}
# With those that Streams and Connect create.
OTHER_PARTITIONS = sum(PARTITIONS.values()) + 9
COMPACTED = {"cleanup.policy": "compact", "segment.ms": "20000", "min.cleanable.dirty.ratio": "0.01"}
VALUE_BYTES_MAX = 16_000
WRITE_INTERVAL_SECONDS = 6


class Sender:
    """An idempotent producer that raises an error unless all its records are stored."""

    def __init__(self, config: Config) -> None:
        self._errors: list[Any] = []
        self.producer = client.Producer({
            "enable.idempotence": True, "queue.buffering.max.kbytes": 32_000,
            "on_delivery": self._on_delivery, **config})

    def send(self, topic: str, value: bytes | str | None, **fields: object) -> None:
        # Each record leaves the queue by its timeout.
        while not self._errors:
            try:
                self.producer.produce(topic, value, **fields)
                return
            except BufferError:
                self.producer.poll(0.05)
        self.flush()

    def flush(self) -> None:
        if self.producer.flush(TIMEOUT_SECONDS) or self._errors:
            raise DeploymentError(f"records were not stored: {self._errors[:1] or 'timeout'}")

    def _on_delivery(self, error: Any, _record: Any) -> None:
        if error:
            self._errors.append(error)


def create_topics(source: Source, bulk_partitions: int) -> None:
    for codec in CODECS:
        source.create(BULK + codec, bulk_partitions, replicas=2)
    for topic, partitions in PARTITIONS.items():
        source.create(topic, partitions, config=COMPACTED if topic == STOCK else None)
    source.wait_until_in_sync()


def fill(config: Config, stored_bytes: int, partitions: int, chance: random.Random) -> int:
    """Returns the number of records."""
    noise = chance.randbytes(128 << 20)
    count = 0
    position = 0
    for codec, share in CODECS.items():
        sender = Sender({**config, "compression.type": codec, "compression.level": 1, "batch.size": 256_000, "linger.ms": 20})
        left = stored_bytes * share
        while left > 0:
            size = chance.randrange(VALUE_BYTES_MAX)
            position = (position + VALUE_BYTES_MAX) % (len(noise) - VALUE_BYTES_MAX)
            # librdkafka sends a batch uncompressed unless it gets smaller.
            value = noise[position:position + size] + bytes(200)
            sender.send(BULK + codec, value, key=str(count), partition=count // 32 % partitions, headers=[("size", str(size))])
            left -= size
            count += 1
        sender.flush()
    return count


class Writer:
    """Writes words, updates and tombstones, and commits and aborts transactions."""

    def __init__(self, chance: random.Random) -> None:
        self._chance = chance
        # Each is a word and a unique number.
        self.words: list[str] = []
        self.payments: list[str] = []
        self.aborts = 0

    def connect(self, config: Config) -> None:
        self._plain = Sender(config)
        self._transactional = Sender({**config, "transactional.id": PAYMENTS, "transaction.timeout.ms": 300_000, "compression.type": "lz4"})
        self._transactional.producer.init_transactions(TIMEOUT_SECONDS)

    def run(self, stop: threading.Event) -> None:
        while not stop.wait(WRITE_INTERVAL_SECONDS):
            self.write()

    def write(self) -> None:
        chance = self._chance
        for _ in range(100):
            self.words.append(f"word{chance.randrange(50)} {len(self.words)}")
            number = str(len(self.words))
            self._plain.send(WORDS, self.words[-1], key=number)
            self._plain.send(STOCK, None if chance.random() < 0.2 else number, key=str(chance.randrange(300)))
        self._plain.flush()

        producer = self._transactional.producer
        producer.begin_transaction()
        payments = [f"{len(self.words)}-{number}" for number in range(10)]
        for payment in payments:
            self._transactional.send(PAYMENTS, payment, key=payment)
        self._transactional.flush()
        if len(self.words) % 300 == 0:
            producer.abort_transaction(TIMEOUT_SECONDS)
            self.aborts += 1
        else:
            producer.commit_transaction(TIMEOUT_SECONDS)
            self.payments += payments
