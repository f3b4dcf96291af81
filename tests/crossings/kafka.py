"""The few requests of Kafka's protocol that keep a transaction open, which HTTP cannot do."""

import socket
import struct

from tests.deployment.kafka import (
    TRANSACTIONAL,
    Api,
    authenticate,
    batch,
    exchange,
    sized,
    string,
)

from .client import Client
from .waiting import TIMEOUT_SECONDS, holds_in_time

TRANSACTION_TIMEOUT_MS = 600_000
ERRORS = {0: "commits", 47: "fenced", 48: "aborted", 49: "fenced", 53: "refused", 90: "fenced"}
# Unknown partition, no leader, no coordinator, and a transaction that is still ending.
RETRIABLE_ERRORS = {3, 5, 6, 7, 14, 15, 16, 51}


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
        records = sized(batch([(b"t", value)], self.producer, TRANSACTIONAL))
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
                authenticate(connection, self.team.name, self.team.key)
                response = exchange(connection, api, body)
            (error,) = struct.unpack_from(">h", response, error_at)
            return error not in RETRIABLE_ERRORS

        if not holds_in_time(is_answered):
            raise TimeoutError(f"{api.name} timed out, last with Kafka's error {error}")
        return error, response
