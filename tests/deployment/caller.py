"""The settings with which one principal reaches the nodes, for each kind of client."""

import contextlib
import http.client
import json
import ssl
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from .errors import DeploymentError
from .host import Host
from .node import Node
from .waiting import TIMEOUT_SECONDS

# The bootstrap key is not stored in the cluster, so it cannot be used with SCRAM.
BOOTSTRAP = "bootstrap"
LOGIN_MODULES = {
    "PLAIN": "org.apache.kafka.common.security.plain.PlainLoginModule",
    "SCRAM-SHA-512": "org.apache.kafka.common.security.scram.ScramLoginModule",
}


@dataclass(frozen=True)
class Response:
    status: int
    body: bytes

    def json(self) -> Any:
        """Fails unless the request has succeeded."""
        if self.status >= http.HTTPStatus.MULTIPLE_CHOICES:
            raise DeploymentError(f"the response has status {self.status}: {self.body[:1000].decode(errors='replace')}")
        return json.loads(self.body or "null")


@dataclass(frozen=True)
class Caller:
    name: str
    binary: Path
    # Where its clients run.
    host: Host
    nodes: Sequence[Node]
    ca_file: Path | None
    key_file: Path | None

    def key(self) -> str:
        return self.key_file.read_text() if self.key_file else ""

    def addresses(self, port: str) -> str:
        """Of all nodes, with those that are down or paused at the end."""
        return ",".join(node.address(port) for node in self._nodes_by_availability())

    def environment(self) -> dict[str, str]:
        """For the command line."""
        variables = {"FLOTILLA_BOOTSTRAP": self.addresses("client"), "FLOTILLA_CA_FILE": self.ca_file, "FLOTILLA_TOKEN_FILE": self.key_file}
        return {name: str(value) for name, value in variables.items() if value}

    def command(self, *arguments: object) -> list[str]:
        """A command line that needs no environment. It must run on `host`."""
        options = {"--bootstrap": self.addresses("client"), "--ca-file": self.ca_file, "--token-file": self.key_file}
        return [str(self.binary), *(f"{name}={value}" for name, value in options.items() if value), *map(str, arguments)]

    def run(self, *arguments: object, stdin: str = "", timeout: float = TIMEOUT_SECONDS) -> str:
        """Runs `flotilla ARGUMENTS`, and returns stdout."""
        return self.host.run([self.binary, *arguments], environment=self.environment(), stdin=stdin, timeout=timeout)

    def url(self, node: Node | None = None) -> str:
        scheme = "https" if self.ca_file else "http"
        return f"{scheme}://{(node or self._nodes_by_availability()[0]).address('http')}"

    def headers(self) -> dict[str, str]:
        return {"Authorization": f"Bearer {self.key()}"} if self.key_file else {}

    def connect(self, node: Node | None = None, timeout: float = TIMEOUT_SECONDS) -> http.client.HTTPConnection:
        """An open connection to the HTTP port. It must not reconnect, because it would do so from outside of `host`."""
        address = (node or self._nodes_by_availability()[0]).address("http")
        connection = http.client.HTTPConnection(address, timeout=timeout)
        if self.ca_file:
            connection = http.client.HTTPSConnection(address, timeout=timeout, context=ssl.create_default_context(cafile=self.ca_file))
        connection.auto_open = 0
        with self.host.entered():
            connection.connect()
        return connection

    def request(self, method: str, path: str, body: object = None, *, node: Node | None = None, timeout: float = TIMEOUT_SECONDS) -> Response:
        """Sends `body` as JSON."""
        content = None if body is None else json.dumps(body)
        with contextlib.closing(self.connect(node, timeout)) as connection:
            connection.request(method, path, content, {"Content-Type": "application/json", **self.headers()})
            response = connection.getresponse()
            return Response(response.status, response.read())

    def librdkafka(self) -> dict[str, str]:
        settings = self._kafka_settings()
        if self.ca_file:
            settings["ssl.ca.location"] = str(self.ca_file)
        if self.key_file:
            settings |= {"sasl.username": self.name, "sasl.password": self.key()}
        return settings

    def java(self) -> dict[str, str]:
        settings = self._kafka_settings()
        if self.ca_file:
            settings |= {"ssl.truststore.type": "PEM", "ssl.truststore.location": str(self.ca_file)}
        if self.key_file:
            module = LOGIN_MODULES[settings["sasl.mechanism"]]
            settings["sasl.jaas.config"] = f'{module} required username="{self.name}" password="{self.key()}";'
        return settings

    def _kafka_settings(self) -> dict[str, str]:
        transport = "SSL" if self.ca_file else "PLAINTEXT"
        settings = {"bootstrap.servers": self.addresses("kafka"), "security.protocol": transport}
        if self.key_file:
            settings["security.protocol"] = f"SASL_{transport}"
            settings["sasl.mechanism"] = "PLAIN" if self.name == BOOTSTRAP else "SCRAM-SHA-512"
        return settings

    def _nodes_by_availability(self) -> list[Node]:
        return sorted(self.nodes, key=lambda node: node.process is None or node.is_paused)


def write_properties(file: Path, settings: dict[str, str]) -> Path:
    """Writes settings in the format of Java's properties, which kcat reads too."""
    file.touch(mode=0o600)
    file.write_text("".join(f"{name}={value}\n" for name, value in settings.items()))
    return file
