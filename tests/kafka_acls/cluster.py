"""The connections to Kafka or to Flotilla."""

import socket
import ssl
import time
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any

from tests.kafka.differences import Fields, has

from .callers import ADDRESSES, ADMINISTRATOR, CERTIFICATE, Caller
from .connection import AuthenticationError, Connection, schema
from .verdict import error_codes

TIMEOUT_SECONDS = 30
TIMEOUTS = {"TimeoutMs": 20_000, "timeoutMs": 20_000}
# A leader or a coordinator is not ready, or the previous transaction is still ending.
TRANSIENT = {5, 6, 14, 15, 16, 51}


class SetupError(Exception):
    """A request of the administrator has failed."""


@dataclass(frozen=True)
class Login:
    ports: list[int]
    tls: ssl.SSLContext | None
    secret: str


@dataclass(frozen=True)
class Route:
    caller: Caller
    address: str = ADDRESSES[0]
    node_index: int = 0


@dataclass
class Cluster:
    name: str
    node_count: int
    logins: dict[Caller, Login]
    # By the key of the request: the versions that both clusters announce.
    announced: dict[int, set[int]] = field(default_factory=dict)
    topic_ids: dict[str, bytes] = field(default_factory=dict)
    connections: dict[Route, Connection] = field(default_factory=dict)

    def versions(self, name: str) -> list[int]:
        definition = schema(f"{name}Request", 0).definition
        return sorted(version for version in self.announced[definition["apiKey"]] if has(definition["validVersions"], version))

    def require(self, name: str, version: int | None = None, **fields: Any) -> Fields:
        """Sends a request of the administrator that must succeed."""
        response = self.administer(name, version, **fields)
        if error_codes(response):
            raise SetupError(f"{name} has failed in {self.name}: {response}")
        return response

    def administer(self, name: str, version: int | None = None, **fields: Any) -> Fields:
        return self.ask(Route(ADMINISTRATOR), name, self.versions(name)[-1] if version is None else version, fields)

    def ask(self, route: Route, name: str, version: int, fields: Fields) -> Fields:
        for _ in attempts(f"{self.name} has a leader or a coordinator for {name}"):
            response = self.ask_once(route, name, version, fields)
            if not error_codes(response) & TRANSIENT:
                break
        return response

    def ask_once(self, route: Route, name: str, version: int, fields: Fields) -> Fields:
        if route not in self.connections:
            self.connections[route] = self._connect(route)
        try:
            return self.connections[route].ask(name, version, TIMEOUTS | fields)
        except OSError:
            self.disconnect(route)
            raise

    def disconnect(self, route: Route) -> None:
        if connection := self.connections.pop(route, None):
            connection.close()

    def routes(self, caller: Caller) -> list[Route]:
        return [Route(caller, node_index=index) for index in range(self.node_count)]

    def topic(self, name: str, **partition: Any) -> Fields:
        """Partition 0 of a topic, under the field names of all requests."""
        return {"Name": name, "Topic": name, "TopicName": name, "TopicId": self.topic_ids.get(name, b"an unknown topic"),
                "PartitionIndexes": [0], "Partitions": [partition] if partition else [0]}

    def _connect(self, route: Route) -> Connection:
        login = self.logins[route.caller]
        stream = socket.create_connection(("127.0.0.1", login.ports[route.node_index]), TIMEOUT_SECONDS, (route.address, 0))
        stream.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        connection = Connection(login.tls.wrap_socket(stream, server_hostname="localhost") if login.tls else stream)
        try:
            if route.caller.method != CERTIFICATE:
                connection.authenticate(route.caller.method, route.caller.name, login.secret)
        except (OSError, AuthenticationError):
            connection.close()
            raise
        return connection


def attempts(condition: str, seconds: int = TIMEOUT_SECONDS) -> Iterator[None]:
    """Yields at growing intervals, and fails unless the caller leaves the loop in time."""
    deadline = time.monotonic() + seconds
    delay = 0.001
    while time.monotonic() < deadline:
        yield
        time.sleep(delay)
        delay = min(delay * 1.5, 0.5)
    raise TimeoutError(f"timed out waiting until {condition}")
