"""The columns of the table."""

import threading
import time
from functools import partial
from typing import ClassVar

from .client import Client, Refused
from .cluster import Cluster
from .kafka import OpenTransaction
from .row import Row
from .waiting import wait_until


class Event:
    """Something that happens to the topic of each row, or once to the cluster."""

    title: ClassVar[str]
    nodes: ClassVar[int] = 1
    # The time that `apply` needs, or None if timers of the rows may expire before it ends.
    seconds: ClassVar[float | None] = 4

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster

    def apply(self, row: Row) -> None:
        """Runs for all rows concurrently."""

    def apply_to_cluster(self) -> None:
        """Runs once, after `apply`."""


class TemporaryEvent(Event):
    """An event that ends. Its cells describe the state during it and, if that differs, after it."""

    seconds = None

    def end(self, row: Row) -> None:
        raise NotImplementedError


class TopicDeleted(Event):
    title = "Topic deleted"

    def apply(self, row: Row) -> None:
        row.delete_topic()


class TopicRecreated(Event):
    title = "Topic created again"

    def apply(self, row: Row) -> None:
        row.delete_topic()
        row.create_topic()


class TopicTaken(Event):
    title = "Topic created by another team"

    def apply(self, row: Row) -> None:
        row.delete_topic()
        self.cluster.revoke(row.access_rule(row.owner))
        self.cluster.grant(row.access_rule(row.other))
        row.holder = row.producer = row.other
        row.create_topic()


class TopicRestored(Event):
    title = "Topic restored"
    seconds = 10

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(cluster)
        self.one_at_a_time = threading.Lock()

    def apply(self, row: Row) -> None:
        row.delete_topic()
        with self.one_at_a_time:
            self.cluster.run("restore", f"--from={self.cluster.archive}", f"--topic={row.topic}")


class ItselfRecreated(Event):
    title = "Itself created again"
    seconds = None

    def apply(self, row: Row) -> None:
        row.recreate()


class RecordsExpire(Event):
    title = "Records expire"

    def apply(self, row: Row) -> None:
        # The newest record has a few seconds left, as when records expire in normal use.
        ages_ms = (time.time() * 1000 - record["timestamp_ms"] for record in row.records(uncommitted=True))
        retention_ms = int(min(ages_ms, default=0)) + 5000

        def is_removed() -> bool:
            row.configure(retention_ms=str(retention_ms))
            wait_until("the records have expired", lambda: not row.records(uncommitted=True))
            # Expired records are hidden before they are removed. Until then, a longer retention brings them back.
            row.configure(retention_ms=None)
            return not row.records(uncommitted=True)

        wait_until("the expired records are removed", is_removed)


class RecordsDeleted(Event):
    title = "Records deleted"

    def apply(self, row: Row) -> None:
        self.cluster.run("topic", "delete-records", row.topic, "--before=end")


class PartitionsAdded(Event):
    title = "Partitions added"
    seconds = None

    def apply(self, row: Row) -> None:
        count = len(row.manager.get(f"/v1/topics/{row.topic}")["partitions"])
        row.manager.patch(f"/v1/topics/{row.topic}", {"partitions": count + 1})
        row.partition = count


class CompactionOn(Event):
    title = "Compaction on"
    seconds = None

    def apply(self, row: Row) -> None:
        row.configure(cleanup_policy="compact", max_compaction_lag_ms="1000")
        wait_until("the topic is compacted", lambda: len(row.records()) <= 1)
        # Later records stay, so that the outcome does not depend on a second compaction.
        row.configure(min_compaction_lag_ms="3600000", max_compaction_lag_ms=None)


class CompactionOff(CompactionOn):
    title = "Compaction off"

    def apply(self, row: Row) -> None:
        super().apply(row)
        row.configure(cleanup_policy="delete")


class TransactionOpen(TemporaryEvent):
    title = "Transaction stays open"

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(cluster)
        self.transactions: dict[Row, OpenTransaction] = {}

    def apply(self, row: Row) -> None:
        rules = (f"{row.other.principal} publish topic:{row.topic}", f"{row.other.principal} publish transaction:pay.{row.name}")
        self.cluster.grant(*rules)
        self.transactions[row] = row.open_transaction(row.other, f"pay.{row.name}", "t")
        self.cluster.revoke(rules[0])

    def end(self, row: Row) -> None:
        self.transactions[row].commit()


class AccessLost(TemporaryEvent):
    title = "Owner loses access"

    def apply(self, row: Row) -> None:
        self.cluster.revoke(row.access_rule(row.owner))
        row.producer = row.admin

    def end(self, row: Row) -> None:
        self.cluster.grant(row.access_rule(row.owner))


class QuotaReached(TemporaryEvent):
    title = "Quota reached"

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(cluster)
        self.rows: list[Row] = []

    def apply(self, row: Row) -> None:
        self.rows.append(row)

    def apply_to_cluster(self) -> None:
        for owner in {row.owner for row in self.rows}:
            topic = f"{owner.name}.filler"
            self.cluster.grant(f"{owner.principal} all topic:{topic}")
            owner.post("/v1/topics", {"name": topic, "partitions": 1})
            self.set_limit(owner, 1)
            wait_until(f"{owner.name} has reached its quota", partial(self.is_refused, owner, topic))

    def end(self, row: Row) -> None:
        self.set_limit(row.owner, 10_000_000)

    def set_limit(self, team: Client, stored_bytes: int) -> None:
        self.cluster.admin.patch(f"/v1/quotas/{team.principal}", {"limits": {"stored_bytes": stored_bytes}})

    @staticmethod
    def is_refused(team: Client, topic: str) -> bool:
        try:
            team.post(f"/publish/{topic}", "filler")
        except Refused as refusal:
            return refusal.code == "DISK_FULL"
        return False


class Recovered(Event):
    title = "recover"
    nodes = 3
    seconds = None

    def apply_to_cluster(self) -> None:
        # Nodes that stop hand over their leaderships, so the survivor has all records.
        survivor = self.cluster.nodes[0]
        for node in reversed(self.cluster.nodes):
            node.stop()
        self.cluster.nodes = [survivor]
        self.cluster.run("recover", "--survivors=1", "--yes", *survivor.arguments())
        self.cluster.start()


class ClusterRestored(Event):
    title = "Cluster restored"
    seconds = None

    def apply_to_cluster(self) -> None:
        self.cluster.wait_for_recovery_point()
        self.cluster.nodes[0].wipe()
        self.cluster.start()
        self.cluster.run("restore", f"--from={self.cluster.archive}", "--take-over")


# The slowest come first, so that the others run beside them.
EVENTS: list[type[Event]] = [
    Recovered,
    TopicRestored,
    ClusterRestored,
    TopicDeleted,
    TopicRecreated,
    TopicTaken,
    ItselfRecreated,
    RecordsExpire,
    RecordsDeleted,
    PartitionsAdded,
    CompactionOn,
    CompactionOff,
    TransactionOpen,
    AccessLost,
    QuotaReached,
]
