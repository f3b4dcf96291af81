"""Java's producer writes orders in Avro. Flotilla decodes each of them with its schema."""
import json
import random
import struct
from pathlib import Path

from .loads import PARTITIONS, Readings, timed_runs, with_cost
from .processes import Reading, RunError, parse_reading, run
from .session import Session

ORDERS = 1_000
FIRST_COUNT = 50_000
STATES = ["NEW", "PAID", "SHIPPED"]
ADDRESS_FIELDS = ("name", "street", "city", "postcode", "country")
ADDRESS = {"type": "record", "name": "Address", "fields": [{"name": name, "type": "string"} for name in ADDRESS_FIELDS]}
ITEM = {"type": "record", "name": "Item", "fields": [
    {"name": "sku", "type": "string"},
    {"name": "title", "type": "string"},
    {"name": "quantity", "type": "int"},
    {"name": "price", "type": "double"},
]}
ORDER = {"type": "record", "name": "Order", "fields": [
    {"name": "id", "type": "long"},
    {"name": "created", "type": {"type": "long", "logicalType": "timestamp-millis"}},
    {"name": "state", "type": {"type": "enum", "name": "State", "symbols": STATES}},
    {"name": "note", "type": ["null", "string"]},
    {"name": "address", "type": ADDRESS},
    {"name": "items", "type": {"type": "array", "items": ITEM}},
]}
# The first schema of a new cluster has the id 1.
PREFIX = struct.pack(">bI", 0, 1)


def validated_produce(session: Session, system: str) -> Readings:
    cluster = session.cluster(system)
    directory = session.new_directory()
    generator = random.Random(1)
    orders = [PREFIX + encode_order(generator) for _ in range(ORDERS)]
    schema = directory / "order.avsc"
    schema.write_text(json.dumps(ORDER))
    whole = write_values(directory / "whole", orders)
    cut = write_values(directory / "cut", [orders[0][:-1]])

    def produce(topic: str, values: Path, count: int) -> Reading:
        return parse_reading(session.java.run("payloads", cluster.kafka_addresses, topic, values, count))

    def measure(count: int) -> Reading:
        with cluster.topic(PARTITIONS) as topic:
            run(*cluster.command("subject", "register", f"{topic}-value", "--file", schema))
            run(*cluster.command("topic", "alter", topic, "--config", "value_validation=full"))
            if not produce(topic, cut, 1)["failed"]:
                raise RunError(f"{cluster.label} has accepted an order without its last byte")
            reading = with_cost(session, cluster, count, lambda: produce(topic, whole, count))
            cluster.check_count(topic, PARTITIONS, count)
        return reading

    yield from timed_runs(session, sum(map(len, orders)) // ORDERS, FIRST_COUNT, measure)


def write_values(file: Path, values: list[bytes]) -> Path:
    file.write_text("".join(f"{value.hex()}\n" for value in values))
    return file


def encode_order(generator: random.Random) -> bytes:
    def text(length: int) -> bytes:
        return encode_long(length) + bytes(generator.choices(b"abcdefghijklmnopqrstuvwxyz ", k=length))

    def item() -> bytes:
        return text(12) + text(30) + encode_long(generator.randint(1, 9)) + struct.pack("<d", generator.uniform(1, 500))

    head = [generator.randrange(10**9), 1_700_000_000_000 + generator.randrange(10**10), generator.randrange(len(STATES))]
    note = encode_long(1) + text(40) if generator.random() < 0.5 else encode_long(0)
    address = [text(15) for _ in ADDRESS_FIELDS]
    items = [item() for _ in range(generator.randint(1, 9))]
    return b"".join([*map(encode_long, head), note, *address, encode_long(len(items)), *items, encode_long(0)])


def encode_long(number: int) -> bytes:
    """Only for numbers that are not negative."""
    rest, encoded = 2 * number, bytearray()
    while rest >= 0x80:
        encoded.append(rest & 0x7F | 0x80)
        rest >>= 7
    return bytes([*encoded, rest])
