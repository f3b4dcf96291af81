"""The topics, rules, subscriptions, services and connectors of the two teams."""
import contextlib
import itertools
import threading
import time
from collections.abc import Iterator
from dataclasses import dataclass, field

from .client import Client
from .database import Database
from .history import ADMINISTRATOR, History, Incarnation, Period, Removal
from .nodes import Nodes

TEAMS = ("red", "blue")
SHARED = "common.events"
# Blue may only read it.
NEWS = "red.news"
# Its name passes from team to team.
PASSED = "passed.on"
INBOX_PREFIX = "_flotilla.service."
SCHEMA = {"type": "object", "properties": {"id": {"type": "string"}, "amount": {"type": "integer"}}, "required": ["id"]}
CONFIGS = {
    "log": {"local_retention_ms": "5000"},
    "news": {"retention_bytes": "1048576"},
    "state": {"max_compaction_lag_ms": "2000", "min_cleanable_ratio": "0"},
}
PUSHED = ("orders", "state", "events", "news", "on")


@dataclass
class Topic:
    name: str
    owner: str
    incarnation: str = ""
    partitions: int = 1
    is_open: bool = True
    # Changes whenever the topic is opened again.
    version: int = 0
    # A client holds it during a call, so that the history has the right incarnation.
    lock: threading.Lock = field(default_factory=threading.Lock)

    @property
    def role(self) -> str:
        return "inbox" if self.name.startswith(INBOX_PREFIX) else self.name.partition(".")[2]

    @property
    def readers(self) -> tuple[str, ...]:
        return TEAMS if self.name in (SHARED, NEWS) else (self.owner,)

    @property
    def subscriptions(self) -> dict[str, str]:
        """The name for each team."""
        return {team: f"{team}.push-{self.role}" for team in self.readers if self.role in PUSHED}


class World:
    def __init__(self, nodes: Nodes, database: Database, endpoint: str, history: History, quota_bytes: int) -> None:
        self.nodes = nodes
        self.database = database
        self.endpoint = endpoint
        self.history = history
        self.quota_bytes = quota_bytes
        self.admin = Client(nodes.http, nodes.caller(ADMINISTRATOR).key())
        self.clients = {ADMINISTRATOR: self.admin}
        topics = [Topic(f"{team}.{role}", team) for team in TEAMS for role in ("orders", "log", "state", "bulk", "rows")]
        topics += [Topic(INBOX_PREFIX + team, team) for team in TEAMS]
        topics += [Topic(SHARED, ""), Topic(NEWS, "red"), Topic(PASSED, "red")]
        self.topics = {topic.name: topic for topic in topics}
        # The team of each subscription.
        self.subscriptions: dict[str, str] = {}
        # Teams that have lost access to their topics.
        self.denied: set[str] = set()
        self.numbers = itertools.count(1)

    def prepare(self) -> None:
        for team in TEAMS:
            key = self.nodes.deployment.create_key(team).key()
            self.clients[team] = Client(self.nodes.http, key)
            rules = [f"all {kind}:{team}.*" for kind in ("topic", "group", "job", "connector", "transaction")]
            rules += [f"all service:{team}", f"consume topic:{INBOX_PREFIX}{team}", f"publish topic:{SHARED}", f"consume topic:{SHARED}"]
            self.change_rules("grant", team, *rules)
            self.nodes.command(ADMINISTRATOR, "quota", "set", f"key:{team}", "--stored-bytes", self.quota_bytes)
        self.change_rules("grant", "blue", f"consume topic:{NEWS}")
        self.change_rules("grant", "red", f"all topic:{PASSED}")
        for topic in self.topics.values():
            self.create(topic)

    def change_rules(self, change: str, team: str, *rules: str) -> None:
        self.admin.require("PATCH", "/v1/access/rules", {change: [f"key:{team} {rule}" for rule in rules]})

    def manager(self, topic: Topic) -> str:
        return topic.owner or ADMINISTRATOR

    def create(self, topic: Topic) -> None:
        client = self.clients[self.manager(topic)]
        if topic.role == "inbox":
            instance = {"version": "1.0.0", "lease_ms": 1_800_000, "registration_id": "only"}
            client.require("PUT", f"/broker/services/{topic.owner}/instances/only", instance)
        elif topic.role == "rows":
            self.create_connector(topic)
        else:
            topic.partitions = 1
            config = {"scheduled_delay_min_ms": "0"} | CONFIGS.get(topic.role, {})
            client.require("POST", "/v1/topics", {"name": topic.name, "partitions": 1, "config": config}, done=(409,))
        if topic.role == "orders":
            client.require("POST", f"/v1/topics/{topic.name}/schemas", SCHEMA)
        for team, name in topic.subscriptions.items():
            if name not in self.subscriptions:
                self.subscribe(team, name, topic)
        topic.incarnation = f"{topic.name}#{next(self.numbers)}"
        subscriptions = tuple(topic.subscriptions.values())
        self.history.incarnations[topic.incarnation] = Incarnation(topic.name, topic.owner, topic.readers, subscriptions)

    def create_connector(self, topic: Topic) -> None:
        team = topic.owner
        self.database.execute(f"CREATE SCHEMA {team} CREATE TABLE rows (id text PRIMARY KEY)")
        config = {"database.url": self.database.url, "table.include.list": f"{team}.rows", "topic.name.template": team + ".${table}"}
        self.clients[team].require("POST", "/v1/connectors", {"name": f"{team}.capture", "config": config}, done=(409,))

    def subscribe(self, team: str, name: str, topic: Topic) -> None:
        subscription = {"name": name, "topic": topic.name, "endpoint": f"{self.endpoint}/{name}", "start": "earliest",
                        "config": {"filter": "!has(message.filler)", "backoff_max_ms": "5000"}}
        self.clients[team].require("POST", "/v1/subscriptions", subscription, done=(409,))
        self.subscriptions[name] = team

    def delete(self, topic: Topic) -> None:
        client = self.clients[self.manager(topic)]
        if topic.role == "inbox":
            client.require("DELETE", f"/broker/services/{topic.owner}/instances/only?registration_id=only", done=(404,))
            self.admin.require("DELETE", f"/broker/services/{topic.owner}?delete_messages=true", done=(404,))
        else:
            client.require("DELETE", f"/v1/topics/{topic.name}", done=(404,))

    @contextlib.contextmanager
    def closed(self, *topics: Topic) -> Iterator[None]:
        """Keeps the writers and the groups away. The topics stay closed after an error."""
        for topic in topics:
            with topic.lock:
                topic.is_open = False
        yield
        for topic in topics:
            with topic.lock:
                topic.version += 1
                topic.is_open = True

    @contextlib.contextmanager
    def removing(self, reason: str, topic: Topic, key: str = "") -> Iterator[None]:
        incarnation = topic.incarnation
        start = time.time()
        try:
            yield
        finally:
            self.history.removals.append(Removal(reason, incarnation, start, time.time(), key))


@contextlib.contextmanager
def period(periods: list[Period], reason: str, subject: str) -> Iterator[None]:
    start = time.time()
    try:
        yield
    finally:
        periods.append(Period(reason, subject, start, time.time()))
