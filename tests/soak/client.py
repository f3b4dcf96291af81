"""Requests that are repeated until they succeed, so that kills and a slow machine do not change the amount of work."""

import contextlib
import http.client
import json
import socket
import struct
import time
from collections.abc import Callable, Iterator
from http import HTTPStatus
from typing import Any, TypeVar

from tests.deployment import Caller, DeploymentError, Node, Response, kafka
from tests.deployment.kafka import Api, array, string
from tests.deployment.waiting import TIMEOUT_SECONDS

RETRY_DELAY_SECONDS = 0.3
FETCH_BYTES = 256 << 10
TRANSACTION_TIMEOUT_MS = 60_000

Result = TypeVar("Result")


class Client:
    """For one thread. Each HTTP request has a new connection to node 1, where no kill removes what it leaves behind."""

    def __init__(self, caller: Caller) -> None:
        self.caller = caller
        self._connections: dict[Node, socket.socket] = {}
        self._leaders: dict[bytes, Node] = {}

    def close(self) -> None:
        while self._connections:
            self._connections.popitem()[1].close()

    def run(self, *arguments: object) -> str:
        return retry(f"flotilla {arguments[0]}", lambda: self.caller.run(*arguments))

    def request(self, method: str, path: str, body: object = None, *, headers: dict[str, str] | None = None, done: int | None = None) -> Any:
        """The status `done` means that an earlier attempt has succeeded."""

        def attempt() -> Any:
            with contextlib.closing(self.caller.connect(self.caller.nodes[0])) as connection:
                all_headers = {"Content-Type": "application/json", **self.caller.headers(), **(headers or {})}
                connection.request(method, path, None if body is None else json.dumps(body), all_headers)
                received = connection.getresponse()
                response = Response(received.status, received.read())
            if response.status == HTTPStatus.MULTI_STATUS:
                raise DeploymentError(f"some records were not stored: {response.body[:1000]!r}")
            return None if response.status == done else response.json()

        return retry(f"{method} {path}", attempt)

    def create_topic(self, name: str, partitions: int = 1, **config: object) -> None:
        self.request("POST", "/v1/topics", {"name": name, "partitions": partitions, "config": config}, done=HTTPStatus.CONFLICT)

    def delete(self, path: str) -> None:
        self.request("DELETE", path, done=HTTPStatus.NOT_FOUND)

    def publish(self, topic: str, records: list[dict[str, Any]]) -> list[dict[str, Any]]:
        return list(self.request("POST", f"/v1/topics/{topic}/records", records)["outcomes"])

    def init_producer(self, transactional_id: str | None = None) -> bytes:
        """Returns its id and its epoch."""
        name = string(transactional_id) if transactional_id else kafka.NULL_STRING
        return self._call(Api.INIT_PRODUCER_ID, name + struct.pack(">i", TRANSACTION_TIMEOUT_MS), route=name, error_at=4)

    def produce(self, topic: str, partition: int, batch: bytes) -> int:
        """Returns the offset."""
        route = _route(topic, partition)
        return int.from_bytes(self._call(Api.PRODUCE, kafka.produce_request(topic, {partition: batch}), route, error_at=len(route))[:8])

    def read(self, topic: str, partition: int, offset: int) -> Iterator[tuple[int, bytes]]:
        """The offsets and values up to the end."""
        route = _route(topic, partition)
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while time.monotonic() < deadline:
            request = struct.pack(">iiiib", -1, 0, 0, FETCH_BYTES, 0) + route + struct.pack(">qi", offset, FETCH_BYTES)
            response = self._call(Api.FETCH, request, route, error_at=4 + len(route))
            # The batches follow the high watermark, the last stable offset, an empty list of transactions, and their size.
            records = list(kafka.values_in(response[24:]))
            yield from records
            if records:
                offset = records[-1][0] + 1
            if offset >= int.from_bytes(response[:8]):
                return
        raise DeploymentError(f"a read of {topic}/{partition} does not get past offset {offset}")

    def _call(self, api: Api, body: bytes, route: bytes, error_at: int) -> bytes:
        """Returns what follows the error code. Tries the nodes in turn, first the one that has last served `route`."""

        def attempt() -> bytes:
            running = [node for node in self.caller.nodes if node.process]
            errors = []
            for node in sorted(running, key=lambda node: node is not self._leaders.get(route)):
                response = self._exchange(node, api, body)
                (error,) = struct.unpack_from(">h", response, error_at)
                if not error:
                    self._leaders[route] = node
                    return response[error_at + 2 :]
                errors.append(error)
            raise DeploymentError(f"the nodes responded with Kafka's errors {errors}")

        return retry(f"{api.name} of {route!r}", attempt)

    def _exchange(self, node: Node, api: Api, body: bytes) -> bytes:
        if node not in self._connections:
            self._connections[node] = kafka.connect(self.caller, node)
        try:
            return kafka.exchange(self._connections[node], api, body)
        except OSError:
            self._connections.pop(node).close()
            raise


def retry(description: str, attempt: Callable[[], Result]) -> Result:
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while True:
        try:
            return attempt()
        except (OSError, http.client.HTTPException, DeploymentError) as error:
            if time.monotonic() > deadline:
                raise DeploymentError(f"{description} has failed for {TIMEOUT_SECONDS:.0f} s: {error}") from error
        time.sleep(RETRY_DELAY_SECONDS)


def _route(topic: str, partition: int) -> bytes:
    """The beginning of a list with one partition, in requests and responses."""
    return array([string(topic) + array([struct.pack(">i", partition)])])
