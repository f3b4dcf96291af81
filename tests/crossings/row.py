"""What all rows have: two teams, a topic, and the steps of a cell."""

import json
import math
import re
from abc import ABC, abstractmethod
from contextlib import ExitStack, suppress
from typing import Any, ClassVar

from .client import Client, Refused
from .cluster import Cluster
from .kafka import OpenTransaction
from .postgres import Postgres

# How a cell names the cause that a node gives. The first match counts.
CAUSES = {
    "quota": r"quota|stored_bytes",
    "access": r"PERMISSION_DENIED|may not|lacks|not allowed|no rule",
    "transaction": r"open transaction|transaction that is open",
    "no topic": r"UNKNOWN_TOPIC|no topic|does not exist|was deleted",
    "gap": r"may be missing|resnapshot",
}


def cause_in(text: str | None) -> str | None:
    return next((cause for cause, pattern in CAUSES.items() if re.search(pattern, text or "")), None)


def listed(names: list[str]) -> str:
    return ", ".join(sorted(names)) or "nothing"


class Row(ABC):
    """One kind of state, which the team `owner` keeps about its topic."""

    title: ClassVar[str]
    team_names: ClassVar[tuple[str, str]] = ("shop", "pay")

    def __init__(self, cluster: Cluster, postgres: Postgres, cleanup: ExitStack) -> None:
        self.cluster = cluster
        self.postgres = postgres
        self.cleanup = cleanup
        self.admin = cluster.admin
        self.owner, self.other = (cluster.team(name) for name in self.team_names)
        self.name = f"shop.{type(self).__name__.lower()}"
        self.topic = self.name
        # The team that has the topic, and the caller that writes to it. Events change them.
        self.holder = self.owner
        self.producer = self.owner
        self.partition = 0
        self.timers_expire_at = math.inf
        # The last text of a node that explains an outcome, for the report of a failure.
        self.detail = ""

    # The steps of a cell, in their order.

    @abstractmethod
    def prepare(self) -> None:
        """Creates the state. Its records are named `a`, `b` and `c`."""

    def start_timers(self, seconds: float) -> None:
        """Runs just before the event, and sets `timers_expire_at`."""

    def recreate(self) -> None:
        """Deletes the thing itself and creates it again, if that is the event."""
        raise NotImplementedError(f"{self.title} cannot be deleted")

    def proceed(self) -> None:
        """Goes on with the work after the event, once."""

    @abstractmethod
    def observe(self) -> str:
        """Describes the state in the words of the page. It is repeated until it matches, or time is up."""

    # The topic.

    @property
    def manager(self) -> Client:
        """The caller that may change and delete the topic."""
        return self.holder

    def access_rule(self, team: Client) -> str:
        return f"{team.principal} all topic:{self.topic}"

    def grant_rules(self) -> None:
        resources = [f"group:{self.name}", f"connector:{self.name}", f"transaction:{self.name}.*", f"topic:{self.name}_*"]
        self.cluster.grant(self.access_rule(self.owner), *(f"{self.owner.principal} all {resource}" for resource in resources))
        self.cluster.grant(f"{self.other.principal} all topic:{self.other.name}.*")

    def create_topic(self) -> None:
        self.holder.post("/v1/topics", {"name": self.topic, "partitions": 1, "config": {"scheduled_delay_min_ms": "0"}})

    def delete_topic(self) -> None:
        self.manager.delete(f"/v1/topics/{self.topic}")

    def configure(self, **config: str | None) -> None:
        self.manager.patch(f"/v1/topics/{self.topic}", {"config": config})

    def write(self, name: str, padding: str = "") -> None:
        self.producer.post(f"/publish/{self.topic}", self.encode({"name": name, "padding": padding}), self.headers())

    def encode(self, value: object) -> bytes:
        return json.dumps(value).encode()

    def try_write(self, name: str) -> None:
        with suppress(Refused):
            self.write(name)

    def headers(self) -> dict[str, str]:
        """All records have the same key, so that compaction keeps only the last."""
        return {"Flotilla-Key": "k", "Flotilla-Partition": str(self.partition)}

    def open_transaction(self, team: Client, transactional_id: str, name: str) -> OpenTransaction:
        ports = [node.ports["kafka"] for node in self.cluster.nodes]
        return OpenTransaction(ports, team, transactional_id, self.topic, self.partition, self.encode({"name": name}))

    def records(self, topic: str | None = None, *, uncommitted: bool = False) -> list[Any]:
        query = "?uncommitted=true" if uncommitted else ""
        records: list[Any] = self.admin.get(f"/v1/topics/{topic or self.topic}/records{query}")["records"]
        return records

    def names(self, topic: str | None = None) -> list[str]:
        values = (record["value"] for record in self.records(topic))
        return [self.name_in(json.loads(value) if isinstance(value, str) else value) for value in values]

    def name_in(self, value: Any) -> str:
        return str(value["name"])

    def with_cause(self, outcome: str, detail: str | None) -> str:
        self.detail = detail or ""
        cause = cause_in(detail)
        return f"{outcome} ({cause})" if cause else outcome
