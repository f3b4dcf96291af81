"""Reads of schemas by id, from one node of Flotilla."""
import contextlib
import http.client
import json
from typing import Any

from . import tools
from .flotilla import Flotilla
from .loads import Readings
from .processes import Reading, RunError, parse_reading, run
from .session import Session

SCHEMAS = 100
FIELDS = 20
CONNECTIONS = 16


def reads_by_id(session: Session, _: str) -> Readings:
    options = session.options
    with Flotilla(session.new_directory(), options.binary, node_count=1) as server:
        address = server.deployment.nodes[0].address("registry")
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
