"""The rows of the table."""

import json
import secrets
import time
from contextlib import suppress
from dataclasses import replace
from functools import cached_property
from typing import Any

from .client import Client, Refused
from .receiver import Receiver
from .row import Row, listed
from .waiting import wait_until


class Groups(Row):
    """A group that has read two of three records."""

    title = "Offsets of groups"

    def prepare(self) -> None:
        for name in "abc":
            self.write(name)
        self.commit(self.topic, 2)

    def recreate(self) -> None:
        self.owner.delete(f"/v1/groups/{self.name}")
        self.owner.post("/v1/topics", {"name": f"{self.name}_other", "partitions": 1})
        self.commit(f"{self.name}_other", 0)

    def proceed(self) -> None:
        self.try_write("new")

    def observe(self) -> str:
        partitions = [row for row in self.owner.get(f"/v1/groups/{self.name}")["partitions"] if row["topic"] == self.topic]
        offsets = [str(row["committed_offset"]) for row in partitions if row.get("committed_offset") is not None]
        if not offsets:
            return "no offset"
        return f"offset {listed(offsets)}, lag {sum(row['lag'] or 0 for row in partitions)}"

    def commit(self, topic: str, offset: int) -> None:
        self.owner.put(f"/v1/groups/{self.name}/offsets", {"offsets": [{"topic": topic, "partition": 0, "offset": offset}]})


class PushRow(Row):
    """A row with a subscription."""

    refusals = 0

    @cached_property
    def receiver(self) -> Receiver:
        receiver = self.cleanup.enter_context(Receiver(self.refusals))
        self.cleanup.callback(receiver.shutdown)
        return receiver

    @property
    def path(self) -> str:
        return f"/v1/subscriptions/{self.name}"

    def subscribe(self) -> None:
        subscription = {"name": self.name, "topic": self.topic, "endpoint": self.receiver.url, "config": {"max_attempts": "1"}}
        self.owner.post("/v1/subscriptions", subscription)

    def recreate(self) -> None:
        self.owner.delete(self.path)
        self.subscribe()

    def status(self) -> Any:
        return self.owner.get(self.path)

    def dead_letters(self) -> list[str]:
        return self.names(f"{self.name}_errors")


class Subscriptions(PushRow):
    """A subscription that has delivered `a`, and is paused before `b`."""

    title = "Subscriptions"

    def prepare(self) -> None:
        self.subscribe()
        self.write("a")
        wait_until("a is delivered", lambda: self.status()["delivered"] == 1)
        self.owner.post(f"{self.path}/pause")
        wait_until("the subscription is paused", lambda: self.status()["state"] == "paused")
        self.write("b")

    def proceed(self) -> None:
        self.try_write("new")
        self.admin.post(f"{self.path}/resume")

    def observe(self) -> str:
        _a, *delivered = self.receiver.accepted.values()
        outcome = f"delivers {listed(delivered)}" if delivered else "waits"
        if dead_letters := self.dead_letters():
            outcome += f", dead letter {listed(dead_letters)}"
        return self.with_cause(outcome, self.status()["detail"])


class DeadLetters(PushRow):
    """The dead letter `a`. Its first redrive fails too, so a dead letter is also written after the event."""

    title = "Dead letters and redrives"
    refusals = 2

    def prepare(self) -> None:
        self.subscribe()
        self.write("a")
        wait_until("a is a dead letter", lambda: self.status()["dead_lettered"] == 1 and self.dead_letters())

    def proceed(self) -> None:
        self.admin.post(f"{self.path}/resume")

    def observe(self) -> str:
        original_id = self.receiver.refused_ids[0]
        if self.receiver.accepted.get(original_id) == "a":
            return "redriven"
        status = self.status()
        if not status["open_requests"]:
            self.owner.post(f"{self.path}/redrive", {})
        return self.with_cause("kept" if "a" in self.dead_letters() else "lost", status["detail"])


class Queues(Row):
    """A queue whose worker holds `a` during the event, and has accepted `b`."""

    title = "Queues"
    outcome_of_a = ""

    @property
    def path(self) -> str:
        return f"/v1/subscriptions/{self.name}"

    def prepare(self) -> None:
        self.create_queue()
        self.received: list[Any] = []
        # `a` is first, so that `new` has its offset in a topic that is created again.
        self.a = self.write_and_lease("a")
        self.accept(self.write_and_lease("b"))
        self.received.clear()

    def recreate(self) -> None:
        self.owner.delete(self.path)
        self.create_queue()

    def proceed(self) -> None:
        self.try_write("new")
        self.admin.post(f"{self.path}/resume")

    def observe(self) -> str:
        self.outcome_of_a = self.outcome_of_a or self.accept(self.a)
        for message in self.receive():
            if (outcome := self.accept(message)) != "settled":
                return f"a later lease is {outcome}"
        names = [self.name_of(message) for message in self.received]
        if any((message["id"] == self.a["id"]) != (self.name_of(message) == "a") for message in self.received):
            return "wrong id"
        outcome = f"a {self.outcome_of_a}, receives {listed(names)}"
        if dead_letters := self.names(f"{self.name}_errors"):
            outcome += f", dead letter {listed(dead_letters)}"
        return self.with_cause(outcome, self.owner.get(self.path)["detail"])

    def create_queue(self) -> None:
        # No lease expires during the test.
        config = {"delivery": "pull", "attempt_timeout_ms": "600000"}
        self.owner.post("/v1/subscriptions", {"name": self.name, "topic": self.topic, "config": config})

    def write_and_lease(self, name: str) -> Any:
        self.write(name)
        wait_until(f"{name} is leased", self.receive)
        return self.received[-1]

    def receive(self) -> list[Any]:
        messages: list[Any] = self.owner.post(f"{self.path}/receive?max=10&wait=200ms")["messages"]
        self.received += messages
        return messages

    def accept(self, message: Any) -> str:
        (settlement,) = self.owner.post(f"{self.path}/settle", {"accept": [message["receipt"]]})["settlements"]
        return str(settlement["outcome"])

    def name_of(self, message: Any) -> str:
        return self.name_in(json.loads(message["value"]))


class Scheduled(Row):
    """A message that becomes due just after the event, and one that is due much later."""

    title = "Scheduled messages"

    def prepare(self) -> None:
        self.schedule("later", 3600)

    def start_timers(self, seconds: float) -> None:
        self.timers_expire_at = time.monotonic() + seconds
        self.schedule("a", seconds)

    def recreate(self) -> None:
        self.owner.delete(f"/v1/scheduled?topic={self.topic}&message_id=later")
        self.schedule("later", 3600)
        # Another publisher cannot do the same.
        rule = f"{self.other.principal} publish topic:{self.topic}"
        self.cluster.grant(rule)
        with suppress(Refused):
            self.other.delete(f"/v1/scheduled?topic={self.topic}&message_id=later")
        self.cluster.revoke(rule)

    def observe(self) -> str:
        if self.ids(self.other, "") or self.ids(self.other, "/failed"):
            return "shown to the other team"
        if "later" not in self.ids(self.admin, ""):
            return "lost"
        if "a" in self.ids(self.owner, "/failed"):
            return "fails when due"
        # A restore can publish a message again, with the same id.
        ids = {header["value"] for record in self.records() for header in record["headers"] if header["key"] == "scheduled-id"}
        return {0: "waits", 1: "published"}.get(len(ids), "repeated")

    def schedule(self, name: str, seconds: float) -> None:
        due_ms = int((time.time() + seconds) * 1000)
        headers = {"Flotilla-Scheduled-At": str(due_ms), "Flotilla-Key": name, "X-KB-MessageID": name}
        self.owner.post(f"/scheduled/{self.topic}", {"name": name}, headers)

    def ids(self, caller: Client, suffix: str) -> list[str]:
        return [message["message_id"] for message in caller.get(f"/v1/scheduled{suffix}")["messages"]]


class Connectors(Row):
    """A connector that has captured the row `a`."""

    title = "Connectors"

    @cached_property
    def table(self) -> str:
        return f"orders_{secrets.token_hex(4)}"

    def prepare(self) -> None:
        self.postgres.execute(f"CREATE TABLE {self.table} (name text PRIMARY KEY); INSERT INTO {self.table} VALUES ('a')")
        self.connect()

    def recreate(self) -> None:
        self.owner.delete(f"/v1/connectors/{self.name}")
        self.connect()

    def proceed(self) -> None:
        self.postgres.execute(f"INSERT INTO {self.table} VALUES ('new')")
        self.admin.post(f"/v1/connectors/{self.name}/resume")

    def observe(self) -> str:
        names = []
        with suppress(Refused):
            names = self.names()
        # The repetitions of a row have its key.
        return self.with_cause(f"topic has {listed(list(set(names)))}", self.status()["detail"])

    def connect(self) -> None:
        config = {
            "database.url": self.postgres.url,
            "table.include.list": f"public.{self.table}",
            "slot.name": self.table,
            "publication.name": self.table,
            "topic.name.template": self.topic,
        }
        self.owner.post("/v1/connectors", {"name": self.name, "config": config})
        wait_until("the table is copied", lambda: self.status()["state"] == "streaming" and self.records())

    def status(self) -> Any:
        return self.owner.get(f"/v1/connectors/{self.name}")

    def name_in(self, value: Any) -> str:
        return str(value.get("after", value)["name"])


class Inboxes(Row):
    """A service with the waiting message `a`. The topic is its inbox, which only an administrator can change."""

    title = "Inboxes of services"
    service = "/broker/services/shop.inboxes"
    is_sent = False

    @property
    def manager(self) -> Client:
        return self.admin

    def access_rule(self, team: Client) -> str:
        return f"{team.principal} all service:{self.name}"

    def create_topic(self) -> None:
        self.topic = f"_flotilla.service.{self.name}"
        self.holder.put(f"{self.service}/instances/one", {"version": "1.0.0", "lease_ms": 600_000, "registration_id": "first"})

    def prepare(self) -> None:
        self.write("a")
        self.partition = self.records()[0]["partition"]

    def recreate(self) -> None:
        self.owner.delete(f"{self.service}/instances/one?registration_id=first")
        self.owner.delete(f"{self.service}?delete_messages=true")
        self.create_topic()

    def observe(self) -> str:
        if not self.is_sent:
            self.write("new")
            self.is_sent = True
        return f"holds {listed(self.names())}"

    def write(self, name: str, padding: str = "") -> None:
        self.holder.post(f"{self.service}/messages/order?key=k&id={name}", {"name": name})


class Transactions(Row):
    """The committed call `a`, which is repeated after the event, and the open transaction `b`, which then commits."""

    title = "Transactions"

    def prepare(self) -> None:
        self.call()
        self.transaction = self.open_transaction(self.owner, f"{self.name}.producer", "b")

    def recreate(self) -> None:
        self.open_transaction(self.owner, f"{self.name}.producer", "c").commit()

    def proceed(self) -> None:
        self.verdict = self.transaction.commit()
        with suppress(Refused):
            self.call()
        # The owner of a topic can end the transactions that block it.
        for transaction in self.owner.get("/v1/transactions")["transactions"]:
            if transaction["id"] == f"pay.{self.name}":
                self.owner.post(f"/v1/transactions/{transaction['id']}/abort")
        self.try_write("new")

    def observe(self) -> str:
        names = []
        with suppress(Refused):
            names = self.names()
        return f"{self.verdict}, topic has {listed(names)}"

    def call(self) -> None:
        self.owner.post(
            f"/v1/transactions/{self.name}.call/commit", {"records": [{"topic": self.topic, "key": "a", "value": {"name": "a"}}]}
        )


class MessageIds(Row):
    """A record with a message id, which is sent again after the event."""

    title = "Message ids"
    response: Any = None

    def prepare(self) -> None:
        self.send()

    def observe(self) -> str:
        self.response = self.response or self.send()
        return "duplicate" if self.response["duplicate"] else "stored as new"

    def send(self) -> Any:
        return self.holder.post(f"/publish/{self.topic}", {"name": "a"}, self.headers() | {"X-KB-MessageID": "order-1"})


class Schemas(Row):
    """A schema, and a record that violates it."""

    title = "Schemas"

    def prepare(self) -> None:
        self.owner.post(f"/v1/topics/{self.topic}/schemas", {"type": "object", "required": ["name"]})
        self.write("a")

    def observe(self) -> str:
        try:
            self.holder.post(f"/publish/{self.topic}", {}, self.headers())
        except Refused as refusal:
            if refusal.code == "RECORD_INVALID":
                return "enforced"
            raise
        return "no schema"


class Subjects(Row):
    """A subject with which the topic validates its values."""

    title = "Subjects"
    schema = '{"type":"object","required":["name"]}'
    first_id_after_recovery = 1 << 24
    first_id = 0
    schema_id = 0

    @property
    def path(self) -> str:
        return f"/subjects/{self.topic}-value"

    @property
    def registry(self) -> Client:
        return replace(self.owner, port=self.cluster.nodes[0].ports["registry"])

    def prepare(self) -> None:
        self.register()
        self.first_id = self.schema_id
        self.write("a")

    def recreate(self) -> None:
        self.configure(value_validation=None)
        self.registry.delete(self.path)
        self.registry.delete(f"{self.path}?permanent=true")
        self.register()

    def observe(self) -> str:
        if self.registry.get(f"/schemas/ids/{self.schema_id}")["schema"] != self.schema:
            return "id has another schema"
        outcome = "same id" if self.schema_id == self.first_id else "new id"
        other = self.registry.post(f"/subjects/{self.name}_other-value/versions", {"schema": '"int"'})
        if other["id"] > self.first_id_after_recovery:
            outcome += ", skips ids"
        try:
            self.holder.post(f"/publish/{self.topic}", {"name": "plain"}, self.headers())
        except Refused as refusal:
            if refusal.code != "RECORD_INVALID":
                raise
            self.write("new")
            return f"{outcome}, enforced"
        return f"{outcome}, not enforced"

    def register(self) -> None:
        self.schema_id = self.registry.post(f"{self.path}/versions", {"schemaType": "JSON", "schema": self.schema})["id"]
        self.configure(value_validation="full")

    def encode(self, value: object) -> bytes:
        return bytes(1) + self.schema_id.to_bytes(4, "big") + super().encode(value)


class Quotas(Row):
    """Two large records of a team with a storage quota. The teams are its own, so that other rows do not count."""

    title = "Quotas"
    team_names = ("store", "bank")
    record_bytes = 20_000
    is_written = False

    def prepare(self) -> None:
        self.set_quotas()
        self.write_large("a")
        self.write_large("b")

    def recreate(self) -> None:
        self.admin.delete(f"/v1/quotas/{self.owner.principal}")
        self.set_quotas()

    def observe(self) -> str:
        if not self.is_written:
            try:
                self.write_large("new")
                self.is_written = True
            except Refused as refusal:
                if refusal.code == "DISK_FULL":
                    return "refuses, names the topic" if self.topic in refusal.detail else "refuses"
        counts = {"owner": self.records_charged(self.owner), "other team": self.records_charged(self.other)}
        return ", ".join(f"{team} pays for {count}" for team, count in counts.items() if count) or "freed"

    def set_quotas(self) -> None:
        for team in (self.owner, self.other):
            self.admin.patch(f"/v1/quotas/{team.principal}", {"limits": {"stored_bytes": 10_000_000}})

    def write_large(self, name: str) -> None:
        self.write(name, padding=secrets.token_urlsafe(self.record_bytes)[: self.record_bytes])

    def records_charged(self, team: Client) -> int:
        (use,) = (use for use in team.get("/v1/quota-usage")["uses"] if use["quota"] == "stored_bytes" and use["limit"])
        return round(int(use["used"]) / self.record_bytes)


class Tiered(Row):
    """The record `a`, which is only in the archive."""

    title = "Tiered records"

    def prepare(self) -> None:
        self.configure(local_retention_ms="0")
        self.write("a")
        wait_until("a has left the disk", self.has_left_the_disk)

    def recreate(self) -> None:
        self.configure(local_retention_ms=None)
        self.configure(local_retention_ms="0")

    def proceed(self) -> None:
        self.try_write("new")

    def observe(self) -> str:
        self.holder.get(f"/v1/topics/{self.topic}/records")
        return f"reads {listed(self.names())}"

    def has_left_the_disk(self) -> bool:
        partitions = self.admin.get(f"/v1/archive?topic={self.topic}")["partitions"]
        return any(partition["local_start_offset"] == 1 for partition in partitions)


class Rules(Row):
    """A third team that may consume the topic. Its rule to publish is overridden by one that denies."""

    title = "Rules"

    def prepare(self) -> None:
        self.reader = self.cluster.create_key("reader")
        self.cluster.grant(*(f"key:reader {action} topic:{self.topic}" for action in ("consume", "publish", "deny-publish")))
        self.write("a")

    def recreate(self) -> None:
        self.cluster.run("key", "delete", "reader")
        self.reader = self.cluster.create_key("reader")

    def observe(self) -> str:
        self.reader.get(f"/v1/topics/{self.topic}/records")
        try:
            self.reader.post(f"/publish/{self.topic}", {"name": "forbidden"}, self.headers())
        except Refused as refusal:
            if refusal.code != "PERMISSION_DENIED":
                raise
            return "apply, reader sees the transaction" if self.reader.get("/v1/transactions")["transactions"] else "apply"
        return "ignored"


ROWS: list[type[Row]] = [
    Groups,
    Subscriptions,
    DeadLetters,
    Queues,
    Scheduled,
    Connectors,
    Inboxes,
    Transactions,
    MessageIds,
    Schemas,
    Subjects,
    Quotas,
    Tiered,
    Rules,
]
