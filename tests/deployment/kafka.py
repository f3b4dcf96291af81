"""A few requests of Kafka's protocol, for loads that a client library cannot produce, or not cheaply enough."""

import io
import socket
import ssl
import struct
import time
from collections.abc import Iterator, Mapping, Sequence
from enum import IntEnum

from .caller import Caller
from .errors import DeploymentError
from .node import Node
from .waiting import TIMEOUT_SECONDS

# A producer is its id and its epoch, as they are sent.
NO_PRODUCER = struct.pack(">qh", -1, -1)
NULL_STRING = struct.pack(">h", -1)
# The attributes of a batch.
COMPRESSED = 0x07
TRANSACTIONAL = 0x10
CONTROL = 0x20

PRODUCE_TIMEOUT_MS = 30_000


class Api(IntEnum):
    PRODUCE = 0
    FETCH = 1
    FIND_COORDINATOR = 10
    JOIN_GROUP = 11
    HEARTBEAT = 12
    LEAVE_GROUP = 13
    SYNC_GROUP = 14
    SASL_HANDSHAKE = 17
    INIT_PRODUCER_ID = 22
    ADD_PARTITIONS_TO_TXN = 24
    END_TXN = 26
    SASL_AUTHENTICATE = 36


# The oldest versions with transactions, which have no tagged fields.
VERSIONS = {Api.PRODUCE: 3, Api.FETCH: 4, Api.SASL_HANDSHAKE: 1}


def connect(caller: Caller, node: Node) -> socket.socket:
    with caller.host.entered():
        connection = socket.create_connection((node.host.address, node.ports["kafka"]), TIMEOUT_SECONDS)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    if caller.ca_file:
        connection = ssl.create_default_context(cafile=caller.ca_file).wrap_socket(connection, server_hostname=node.host.address)
    if caller.key_file:
        authenticate(connection, caller.name, caller.key())
    return connection


def authenticate(connection: socket.socket, name: str, key: str) -> None:
    """After a refusal, the node closes the connection."""
    exchange(connection, Api.SASL_HANDSHAKE, string("PLAIN"))
    exchange(connection, Api.SASL_AUTHENTICATE, sized(f"\0{name}\0{key}".encode()))


def exchange(connection: socket.socket, api: Api, body: bytes) -> bytes:
    connection.sendall(sized(struct.pack(">hhi", api, VERSIONS.get(api, 0), 1) + string("tests") + body))
    with connection.makefile("rb") as stream:
        size = int.from_bytes(stream.read(4))
        response = stream.read(size)
    if not response or len(response) < size:
        raise ConnectionResetError(f"the connection was closed before the response to {api.name}")
    # It begins with the correlation id.
    return response[4:]


def produce_request(topic: str, batches: Mapping[int, bytes]) -> bytes:
    partitions = [struct.pack(">i", partition) + sized(data) for partition, data in batches.items()]
    return NULL_STRING + struct.pack(">hi", -1, PRODUCE_TIMEOUT_MS) + array([string(topic) + array(partitions)])


def batch(records: Sequence[tuple[bytes, bytes]], producer: bytes = NO_PRODUCER, attributes: int = 0) -> bytes:
    """The first batch of `producer`. Records are keys and values."""
    bodies = [bytes(2) + _varint(index) + _field(key) + _field(value) + _varint(0) for index, (key, value) in enumerate(records)]
    now_ms = int(time.time() * 1000)
    sequence = -1 if producer == NO_PRODUCER else 0
    checked = struct.pack(">hiqq", attributes, len(records) - 1, now_ms, now_ms) + producer + struct.pack(">i", sequence)
    checked += array([_field(body) for body in bodies])
    return struct.pack(">q", 0) + sized(struct.pack(">ibI", -1, 2, _crc32c(checked)) + checked)


def values_in(batches: bytes) -> Iterator[tuple[int, bytes]]:
    """The offset and the value of each record."""
    stream = io.BytesIO(batches)
    header = struct.Struct(">q13xh34xi")
    while fields := stream.read(header.size):
        base_offset, attributes, count = header.unpack(fields)
        if attributes & (COMPRESSED | CONTROL):
            raise DeploymentError(f"cannot read the batch at offset {base_offset}, which has the attributes {attributes:#x}")
        for _ in range(count):
            record = io.BytesIO(_read_field(stream))
            _attributes = record.read(1)
            _timestamp_delta = _read_varint(record)
            offset_delta = _read_varint(record)
            _key = _read_field(record)
            yield base_offset + offset_delta, _read_field(record)


def string(text: str) -> bytes:
    return struct.pack(">h", len(text)) + text.encode()


def sized(data: bytes) -> bytes:
    return struct.pack(">i", len(data)) + data


def array(items: Sequence[bytes]) -> bytes:
    return struct.pack(">i", len(items)) + b"".join(items)


def _field(data: bytes) -> bytes:
    return _varint(len(data)) + data


def _varint(number: int) -> bytes:
    rest = number << 1
    encoded = bytearray()
    while rest > 0x7F:
        encoded.append(rest & 0x7F | 0x80)
        rest >>= 7
    return bytes([*encoded, rest])


def _read_field(stream: io.BytesIO) -> bytes:
    return stream.read(max(0, _read_varint(stream)))


def _read_varint(stream: io.BytesIO) -> int:
    number = 0
    for shift in range(0, 70, 7):
        (byte,) = stream.read(1)
        number |= (byte & 0x7F) << shift
        if byte < 0x80:
            break
    return (number >> 1) ^ -(number & 1)


def _crc_of_byte(crc: int) -> int:
    for _ in range(8):
        crc = (crc >> 1) ^ (0x82F63B78 if crc & 1 else 0)
    return crc


_CRC_TABLE = [_crc_of_byte(byte) for byte in range(256)]


def _crc32c(data: bytes) -> int:
    crc = 0xFFFFFFFF
    for byte in data:
        crc = _CRC_TABLE[(crc ^ byte) & 0xFF] ^ (crc >> 8)
    return crc ^ 0xFFFFFFFF
