"""Reads of schemas by id, from one node of Flotilla or one process of Karapace."""
import contextlib
import http.client
import json
from pathlib import Path
from typing import Any

from . import machine, tools
from .cluster import Cluster
from .flotilla import Flotilla
from .loads import Readings
from .processes import Reading, RunError, parse_reading, run
from .session import Session

SCHEMAS = 100
FIELDS = 20
CONNECTIONS = 16


class Karapace(Cluster):
    label = "Karapace"

    def __init__(self, directory: Path, program: Path, address: str, kafka: str) -> None:
        host, port = address.split(":")
        settings = {"KARAPACE_REGISTRY": "true", "BOOTSTRAP_URI": kafka, "HOST": host, "ADVERTISED_HOSTNAME": host, "PORT": port,
                    "LOG_LEVEL": "WARNING"}
        super().__init__(directory, [["env", *(f"KARAPACE_{name}={value}" for name, value in settings.items()), program]])
        self.addresses = address

    def wait_until_ready(self) -> None:
        def accepts_writes() -> bool:
            with contextlib.suppress(OSError, RunError):
                return bool(request(self.addresses, "GET", "/master_available")["master_available"])
            return False

        self.wait_until("Karapace accepts writes", accepts_writes)

    def create_topic(self, name: str, partitions: int, *, flushes: bool) -> None:
        raise RunError("Karapace has no topics")

    def delete_topic(self, name: str) -> None:
        raise RunError("Karapace has no topics")


def reads_by_id(session: Session, system: str) -> Readings:
    options = session.options
    with contextlib.ExitStack() as stack:
        [address] = machine.free_addresses(1)
        settings = [f"listen.registry={address}"] if system == "flotilla" else []
        node = stack.enter_context(Flotilla(session.new_directory(), options.binary, node_count=1, settings=settings))
        server: Cluster = node
        if system == "karapace":
            assert options.karapace
            server = stack.enter_context(Karapace(session.new_directory(), options.karapace, address, node.kafka_addresses))
        for number in range(1, SCHEMAS + 1):
            register(address, number)

        def measure() -> Reading:
            session.settle()
            before = server.cpu_seconds()
            reading = parse_reading(run(tools.schema_reads(), address, SCHEMAS, CONNECTIONS, options.seconds))
            return reading | {"read_cpu": 1e6 * (server.cpu_seconds() - before) / reading["count"], "memory": server.memory_mb()}

        measure()
        while True:
            yield measure()


def register(address: str, number: int) -> None:
    fields = [{"name": f"field_{at}", "type": ["null", "string"], "default": None} for at in range(FIELDS)]
    schema = json.dumps({"type": "record", "name": f"Order{number}_", "fields": fields})
    request(address, "POST", f"/subjects/orders{number}-value/versions", {"schema": schema})


def request(address: str, method: str, path: str, body: object = None) -> Any:
    with contextlib.closing(http.client.HTTPConnection(address, timeout=30)) as connection:
        connection.request(method, path, json.dumps(body) if body else None, {"Content-Type": "application/vnd.schemaregistry.v1+json"})
        response = connection.getresponse()
        text = response.read().decode()
    if response.status != http.HTTPStatus.OK:
        raise RunError(f"{method} {path} has the status {response.status}: {text}")
    return json.loads(text)
