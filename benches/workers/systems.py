"""Queues on Flotilla and on Kafka. Topics, jobs and share groups are created with the same calls on both."""
import abc
import functools
import json
from typing import Any

import confluent_kafka as kafka  # type: ignore[import-not-found, unused-ignore]
from confluent_kafka import admin  # type: ignore[import-not-found, unused-ignore]

from tests.deployment import Node

from ..comparison.cluster import NODE_COUNT
from ..comparison.processes import TIMEOUT_SECONDS, RunError
from ..sustained import systems
from .load import ATTEMPTS, LEASE_MS, PARTITIONS


class QueueSystem(systems.System):
    """Use it on the host of the clients, because librdkafka connects from the host on which it was created."""

    @abc.abstractmethod
    def restart(self, node: Node) -> None:
        """Stops the node with SIGTERM, starts it, and waits until the next one may stop."""

    @functools.cached_property
    def admin(self) -> Any:
        return admin.AdminClient({**self.deployment.team.librdkafka(), "log_level": 0})

    def producer(self) -> Any:
        # Kafka would exceed the batch of a worker to complete that of a producer.
        return kafka.Producer({**self.deployment.team.librdkafka(), "log_level": 0, "enable.idempotence": True, "batch.num.messages": 1})

    def create_topic(self, topic: str) -> None:
        self.admin.create_topics([admin.NewTopic(topic, PARTITIONS, NODE_COUNT)])[topic].result(TIMEOUT_SECONDS)

    def create_share_group(self, group: str) -> None:
        settings = {"share.auto.offset.reset": "earliest", "share.record.lock.duration.ms": LEASE_MS, "share.delivery.count.limit": ATTEMPTS}
        entries = [admin.ConfigEntry(name, str(value), incremental_operation=admin.AlterConfigOpType.SET) for name, value in settings.items()]
        resource = admin.ConfigResource(admin.ResourceType.GROUP, group, incremental_configs=entries)
        self.admin.incremental_alter_configs([resource])[resource].result(TIMEOUT_SECONDS)

    def delete_topic(self, topic: str) -> None:
        self.admin.delete_topics([topic])[topic].result(TIMEOUT_SECONDS)


class Flotilla(systems.Flotilla, QueueSystem):
    def restart(self, node: Node) -> None:
        node.stop()
        self.deployment.start(node)

    def create_queue(self, queue: str, topic: str, **config: int) -> None:
        settings = [f"--config={name}={value}" for name, value in config.items()]
        self.deployment.team.run("subscription", "create", queue, "--topic", topic, "--pull", "--from", "start", *settings)

    def delete_queue(self, queue: str) -> None:
        self.deployment.team.run("subscription", "delete", queue, "--yes")

    def is_drained(self, queue: str) -> bool:
        return bool(self.deployment.team.request("GET", f"/v1/subscriptions/{queue}").json().get("lag_messages") == 0)

    def delivering_node(self, queue: str) -> Node:
        number: int = self.deployment.team.request("GET", f"/v1/subscriptions/{queue}/leases").json()["node"]
        return self.deployment.nodes[number - 1]

    def dead_letters(self, queue: str) -> set[str]:
        """The ids of the jobs."""
        return {json.loads(line)["id"] for line in self.deployment.team.run("consume", f"{queue}_errors", "--from", "start").splitlines()}


class Kafka(systems.Kafka, QueueSystem):
    def settings(self, node: Node) -> dict[str, str]:
        return super().settings(node) | {"group.share.min.record.lock.duration.ms": str(LEASE_MS)}

    def restart(self, node: Node) -> None:
        self.brokers[node.number - 1].stop()
        self.brokers[node.number - 1] = self.start_broker(node)
        self.deployment.wait_until("all replicas of Kafka are in sync", self.is_in_sync, interval=1)

    def is_in_sync(self) -> bool:
        topics = self.admin.list_topics(timeout=TIMEOUT_SECONDS).topics.values()
        return all(len(partition.isrs) == NODE_COUNT for topic in topics for partition in topic.partitions.values())


def check_delivery(error: object, _record: object) -> None:
    if error:
        raise RunError(f"a job was not stored: {error}")
