"""The requests to the REST interface of the registry. Each status belongs to one attempt on one node."""
import contextlib
import random
import threading
import time
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from http import HTTPStatus
from typing import Any

from benches.comparison.processes import RunError
from jepsen.teams.client import Client
from jepsen.teams.nodes import NODES

from .history import DEFAULTS, History, Observation, Schema, Source

SUBJECTS = ("a-value", "b-value", "c-value")
CLIENTS = 4
INTERVAL_SECONDS = 0.05
LIST_ATTEMPTS = 10
# Half of the requests about an earlier observation select one of the latest.
RECENT_OBSERVATIONS = 5


class Clients:
    def __init__(self, addresses: list[str], key: str, history: History, seed: int) -> None:
        self.connections = {node: Client([address], key) for node, address in zip(NODES, addresses, strict=True)}
        self.history = history
        self.seed = seed
        self.phase = -1
        self.statuses: Counter[tuple[str, int]] = Counter()
        self.lock = threading.Lock()

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        """Begins a phase. At the end of the block, all requests have ended."""
        self.phase += 1
        stop = threading.Event()
        with ThreadPoolExecutor(CLIENTS) as threads:
            clients = [threads.submit(self.repeat, random.Random(f"{self.seed} {self.phase} {number}"), stop) for number in range(CLIENTS)]
            try:
                yield
            finally:
                stop.set()
                for client in clients:
                    client.result()

    def repeat(self, chance: random.Random, stop: threading.Event) -> None:
        weights = {self.register_new: 4, self.register_again: 1, self.race: 1, self.delete: 1, self.read_id: 2, self.read_version: 1}
        steps = [step for step, weight in weights.items() for _ in range(weight)]
        while not stop.wait(INTERVAL_SECONDS):
            step = chance.choice(steps) if self.history.observations else self.register_new
            step(chance.choice(NODES), chance)

    def register_new(self, node: int, chance: random.Random) -> None:
        self.register(node, chance.choice(SUBJECTS), new_schema(chance, chance.choice([None, *DEFAULTS])))

    def register_again(self, node: int, chance: random.Random) -> None:
        self.register(node, chance.choice(SUBJECTS), self.earlier(chance).schema)

    def race(self, node: int, chance: random.Random) -> None:
        """Each node gets another type, as the first or the second version of a subject that nobody else changes."""
        subject = f"race-{chance.getrandbits(64):x}"
        # A first version that arrives late could separate two of the others.
        if chance.random() < 0.5 and self.register(node, subject, new_schema(chance, None)) != HTTPStatus.OK:
            return
        schemas = [new_schema(chance, shared_type) for shared_type in DEFAULTS]
        with ThreadPoolExecutor(len(NODES)) as threads:
            self.history.races[subject] = list(threads.map(self.register, NODES, [subject] * len(NODES), schemas))

    def register(self, node: int, subject: str, schema: Schema) -> int:
        status, body = self.send(node, "POST", f"/subjects/{subject}/versions", {"schema": schema.text()})
        if status == HTTPStatus.OK:
            self.history.observations.append(Observation(self.phase, "registration", body["id"], schema, subject, body["version"]))
        return status

    def delete(self, node: int, chance: random.Random) -> None:
        seen = self.earlier(chance)
        if seen.subject in SUBJECTS and seen.version:
            self.history.deletions.append((seen.subject, seen.version))
            self.send(node, "DELETE", f"/subjects/{seen.subject}/versions/{seen.version}")

    def read_id(self, node: int, chance: random.Random) -> None:
        seen = self.earlier(chance)
        status, body = self.send(node, "GET", f"/schemas/ids/{seen.id}")
        if status == HTTPStatus.OK:
            self.observe("read by id", body | {"id": seen.id})
        elif status == HTTPStatus.NOT_FOUND:
            self.history.unknown_ids.append((self.phase, seen))

    def read_version(self, node: int, chance: random.Random) -> None:
        seen = self.earlier(chance)
        status, body = self.send(node, "GET", f"/subjects/{seen.subject or SUBJECTS[0]}/versions/{seen.version or 'latest'}?deleted=true")
        if status == HTTPStatus.OK:
            self.observe("read by version", body)

    def list_versions(self, node: int) -> list[Observation]:
        for _ in range(LIST_ATTEMPTS):
            status, body = self.send(node, "GET", "/schemas?deleted=true")
            if status == HTTPStatus.OK:
                return [self.observe("list", version) for version in body]
            time.sleep(1)
        raise RunError(f"node {node} does not list its schemas: {status} {body}")

    def observe(self, source: Source, body: dict[str, Any]) -> Observation:
        seen = Observation(self.phase, source, body["id"], Schema.parse(body["schema"]), body.get("subject"), body.get("version"))
        self.history.observations.append(seen)
        return seen

    def earlier(self, chance: random.Random) -> Observation:
        observations = self.history.observations
        return chance.choice(observations[-RECENT_OBSERVATIONS:] if chance.random() < 0.5 else observations)

    def send(self, node: int, method: str, path: str, body: object = None) -> tuple[int, Any]:
        """The status is 0 without a response."""
        status, document = self.connections[node].attempt(method, path, body, {})
        with self.lock:
            self.statuses[method, status] += 1
        return status, document


def new_schema(chance: random.Random, shared_type: str | None) -> Schema:
    return Schema(f"f{chance.getrandbits(64):x}", shared_type)
