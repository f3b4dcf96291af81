"""The few requests of Kafka's protocol that keep a transaction open, which HTTP cannot do."""

import socket
import struct
import time
from enum import IntEnum

from .client import Client
from .waiting import TIMEOUT_SECONDS, holds_in_time

TRANSACTION_TIMEOUT_MS = 600_000
ERRORS = {0: "commits", 47: "fenced", 48: "aborted", 49: "fenced", 53: "refused", 90: "fenced"}
# Unknown partition, no leader, no coordinator, and a transaction that is still ending.
RETRIABLE_ERRORS = {3, 5, 6, 7, 14, 15, 16, 51}


class Api(IntEnum):
    PRODUCE = 0
    SASL_HANDSHAKE = 17
    INIT_PRODUCER_ID = 22
    ADD_PARTITIONS_TO_TXN = 24
    END_TXN = 26
    SASL_AUTHENTICATE = 36


# The oldest versions with transactions, which have no tagged fields.
VERSIONS = {Api.PRODUCE: 3, Api.SASL_HANDSHAKE: 1}


class OpenTransaction:
    """A transaction with one record in the partition `index`. `ports` are those of all nodes."""

    def __init__(self, ports: list[int], team: Client, transactional_id: str, topic: str, index: int, value: bytes) -> None:
        self.ports = ports
        self.team = team
        self.id = string(transactional_id)
        response = self._require(Api.INIT_PRODUCER_ID, self.id + struct.pack(">i", TRANSACTION_TIMEOUT_MS), error_at=4)
        self.producer = response[6:16]  # The id and the epoch.

        partition = struct.pack(">i", 1) + string(topic) + struct.pack(">ii", 1, index)
        self._require(Api.ADD_PARTITIONS_TO_TXN, self.id + self.producer + partition, error_at=4 + len(partition))
        records = sized(batch(self.producer, value))
        self._require(Api.PRODUCE, self.id + struct.pack(">hi", -1, 30_000) + partition + records, error_at=len(partition))

    def commit(self) -> str:
        error, _ = self._call(Api.END_TXN, self.id + self.producer + b"\x01", error_at=4)
        return ERRORS.get(error, f"error {error}")

    def _require(self, api: Api, body: bytes, error_at: int) -> bytes:
        error, response = self._call(api, body, error_at)
        if error:
            raise RuntimeError(f"{api.name} failed with Kafka's error {error}")
        return response

    def _call(self, api: Api, body: bytes, error_at: int) -> tuple[int, bytes]:
        """Tries the nodes in turn, instead of looking up the leader or the coordinator."""
        error = 0
        response = b""

        def is_answered() -> bool:
            nonlocal error, response
            self.ports.append(self.ports.pop(0))
            try:
                connection = socket.create_connection(("127.0.0.1", self.ports[0]), TIMEOUT_SECONDS)
            except ConnectionRefusedError:
                return False
            with connection:
                exchange(connection, Api.SASL_HANDSHAKE, string("PLAIN"))
                exchange(connection, Api.SASL_AUTHENTICATE, sized(f"\0{self.team.name}\0{self.team.key}".encode()))
                response = exchange(connection, api, body)
            (error,) = struct.unpack_from(">h", response, error_at)
            return error not in RETRIABLE_ERRORS

        if not holds_in_time(is_answered):
            raise TimeoutError(f"{api.name} timed out, last with Kafka's error {error}")
        return error, response


def exchange(connection: socket.socket, api: Api, body: bytes) -> bytes:
    connection.sendall(sized(struct.pack(">hhi", api, VERSIONS.get(api, 0), 1) + string("crossings") + body))
    with connection.makefile("rb") as stream:
        size, _correlation_id = struct.unpack(">ii", stream.read(8))
        return stream.read(size - 4)


def batch(producer: bytes, value: bytes) -> bytes:
    """A transactional batch with one record, whose key is "t"."""
    record = bytes(3) + short_varint(1) + b"t" + short_varint(len(value)) + value + short_varint(0)
    now_ms = int(time.time() * 1000)
    is_transactional = 0x10
    checked = struct.pack(">hiqq", is_transactional, 0, now_ms, now_ms) + producer + struct.pack(">ii", 0, 1)
    checked += short_varint(len(record)) + record
    return struct.pack(">q", 0) + sized(struct.pack(">ibI", -1, 2, crc32c(checked)) + checked)


def string(text: str) -> bytes:
    return struct.pack(">h", len(text)) + text.encode()


def sized(data: bytes) -> bytes:
    return struct.pack(">i", len(data)) + data


def short_varint(number: int) -> bytes:
    assert 0 <= number < 64
    return bytes([number << 1])


def crc32c(data: bytes) -> int:
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = (crc >> 1) ^ (0x82F63B78 if crc & 1 else 0)
    return crc ^ 0xFFFFFFFF
