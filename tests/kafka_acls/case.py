"""One generated request, and its run in one cluster."""

from collections.abc import Callable
from dataclasses import dataclass, replace
from random import Random
from typing import Any

from tests.kafka.differences import Fields

from .acls import Acl
from .cluster import Route
from .fixture import IDLE_GROUPS, TOPICS, TRANSACTIONS, Fixture
from .verdict import Verdict

# Only the leader of the partition serves these. The others go to any node.
LEADER_REQUESTS = {"Produce", "Fetch", "ListOffsets", "OffsetForLeaderEpoch", "DeleteRecords", "DescribeProducers", "WriteTxnMarkers",
                   "DescribeLogDirs", "AlterReplicaLogDirs", "ShareFetch", "ShareAcknowledge"}


@dataclass(frozen=True)
class Kind:
    send: Callable[["Run"], None]
    # The accesses around which ACLs are generated, as in "READ:GROUP READ:TOPIC". The expected verdict comes only from Kafka.
    accesses: str = ""
    topics: tuple[str, ...] = TOPICS
    groups: tuple[str, ...] = IDLE_GROUPS
    transactions: tuple[str, ...] = TRANSACTIONS
    # Slow kinds are generated less often.
    weight: float = 1


@dataclass(frozen=True)
class Case:
    kind: Kind
    route: Route
    topics: tuple[str, ...]
    group: str
    transaction: str
    seed: int
    filters: tuple[Acl, ...] = ()


class Run:
    def __init__(self, fixture: Fixture, case: Case) -> None:
        self.fixture = fixture
        self.cluster = fixture.cluster
        self.case = case
        self.group = case.group
        self.random = Random(case.seed)
        self.verdict = Verdict()

    def ask(self, name: str, versions: range = range(100), **fields: Any) -> Fields:
        """Sends a request of the caller, and adds the response to the verdict."""
        response = self.send(name, versions, **fields)
        self.record(name, response)
        return response

    def ask_all_nodes(self, name: str) -> list[Fields]:
        version = self.random.choice(self.cluster.versions(name))
        routes = [replace(self.case.route, node_index=index) for index in range(self.cluster.node_count)]
        responses = [self.cluster.ask(route, name, version, {}) for route in routes]
        self.record(name, {"Nodes": responses})
        return responses

    def send(self, name: str, versions: range = range(100), **fields: Any) -> Fields:
        candidates = [version for version in self.cluster.versions(name) if version in versions]
        version = self.random.choice([candidates[-1], self.random.choice(candidates)])
        route = self.route(name)
        self.verdict.notes.append(f"{name} v{version} to node {route.node_index + 1}")
        return self.cluster.ask(route, name, version, fields)

    def route(self, name: str) -> Route:
        return replace(self.case.route, node_index=0 if name in LEADER_REQUESTS else self.case.seed % self.cluster.node_count)

    def record(self, name: str, response: Fields) -> None:
        self.verdict.add_response(name, response, {topic_id: topic for topic, topic_id in self.cluster.topic_ids.items()})

    def topics(self, **partition: Any) -> list[Fields]:
        return [self.cluster.topic(topic, **partition) for topic in self.case.topics]
