"""The work of a step. Each workload creates new state, and checks that the cluster has it, and later that it has forgotten it."""

import json
import random
from abc import ABC, abstractmethod
from http import HTTPStatus
from typing import Any

from tests.crossings.receiver import Receiver
from tests.deployment import Deployment, DeploymentError, kafka, wait_until

from .client import Client, retry
from .clock import DAY_SECONDS
from .ledger import Ledger
from .step import Step

# Longer than a month, so that the monthly check sees each record.
RETENTION_DAYS = 35
RETENTION_MS = RETENTION_DAYS * DAY_SECONDS * 1000
# Never expires. Its few records share files with records that do.
INVOICES = "shop.invoices"


class Workload(ABC):
    def __init__(self, deployment: Deployment) -> None:
        self.deployment = deployment
        self.client = Client(deployment.team)
        self.ledgers: list[Ledger] = []

    @abstractmethod
    def run(self, step: Step) -> None: ...

    @abstractmethod
    def remains_of(self, step: Step) -> int:
        """How many items of this old step the cluster still has. The question may renew them."""

    def verify(self, step: Step) -> None:
        for ledger in self.ledgers:
            ledger.verify(step.day, self.client.read)

    def create_log(self, topic: str, partitions: int) -> Ledger:
        self.client.create_topic(topic, partitions, retention_ms=RETENTION_MS)
        self.ledgers.append(Ledger(topic, RETENTION_DAYS))
        return self.ledgers[-1]

    def count_listed(self, kind: str, field: str, names: list[str]) -> int:
        return sum(item[field] in names for item in self.client.request("GET", f"/v1/{kind}")[kind])


class Records(Workload):
    """Most of the bytes. Half of them go to topics that the next step deletes, which leaves dead space in shared files."""

    PARTITIONS = 12
    TEMPORARY_TOPICS = 4
    BATCHES = 48
    BATCH_RECORDS = 16
    RECORD_BYTES = 8000

    def __init__(self, deployment: Deployment) -> None:
        super().__init__(deployment)
        self.events = self.create_log("shop.events", self.PARTITIONS)
        self.client.create_topic(INVOICES, retention_ms=-1)
        self.invoices = Ledger(INVOICES)
        self.ledgers.append(self.invoices)
        self.temporary: list[Ledger] = []
        self.first_offsets: dict[Step, int] = {}
        contents = [[random.randbytes(self.RECORD_BYTES) for _ in range(self.BATCH_RECORDS)] for _ in range(self.BATCHES)]
        self.batches = [(values, kafka.batch([(value[:8], value) for value in values])) for values in contents]

    def run(self, step: Step) -> None:
        for ledger in self.temporary:
            ledger.verify(step.day, self.client.read)
            self.client.delete(f"/v1/topics/{ledger.topic}")
        self.temporary = [Ledger(name) for name in step.names("import", self.TEMPORARY_TOPICS)]
        for ledger in self.temporary:
            self.client.create_topic(ledger.topic, retention_ms=RETENTION_MS)
        random.shuffle(self.batches)
        for index, (values, batch) in enumerate(self.batches):
            partition = index % self.PARTITIONS
            self.first_offsets.setdefault(step, self._write(step, self.events, partition, values, batch))
            self._write(step, self.temporary[index % self.TEMPORARY_TOPICS], 0, values, batch)
            if partition == 0:
                invoice = step.name("invoice", index).encode()
                self._write(step, self.invoices, 0, [invoice], kafka.batch([(invoice, invoice)]))

    def remains_of(self, step: Step) -> int:
        page = self.client.request("GET", f"/v1/topics/{self.events.topic}/records?partition=0&limit=1")
        has_records = bool(page["records"][0]["offset"] <= self.first_offsets[step])
        return has_records + self.count_listed("topics", "name", step.names("import", self.TEMPORARY_TOPICS))

    def _write(self, step: Step, ledger: Ledger, partition: int, values: list[bytes], batch: bytes) -> int:
        offset = self.client.produce(ledger.topic, partition, batch)
        ledger.add(step.day, partition, offset, values)
        return offset


class Producers(Workload):
    """Idempotent producers that write one batch."""

    COUNT = 25

    def __init__(self, deployment: Deployment) -> None:
        super().__init__(deployment)
        self.log = self.create_log("shop.payments", 1)
        self.last_batches: dict[Step, tuple[bytes, int]] = {}

    def run(self, step: Step) -> None:
        for value in map(str.encode, step.names("payment", self.COUNT)):
            batch = kafka.batch([(value, value)], self.client.init_producer())
            offset = self.client.produce(self.log.topic, 0, batch)
            self.log.add(step.day, 0, offset, [value])
            self.last_batches[step] = batch, offset
        require(self.remains_of(step) == 1, "a repeated batch was stored twice")
        self.client.close()

    def remains_of(self, step: Step) -> int:
        batch, offset = self.last_batches[step]
        return int(self.client.produce(self.log.topic, 0, batch) == offset)


class TransactionalIds(Workload):
    COUNT = 5

    def run(self, step: Step) -> None:
        for name in step.names("transaction", self.COUNT):
            self.client.init_producer(name)
        self.client.close()
        wait_until("the new transactional ids are known", lambda: self.remains_of(step) == self.COUNT, interval=1)

    def remains_of(self, step: Step) -> int:
        paths = [f"/v1/transactions/{name}" for name in step.names("transaction", self.COUNT)]
        return sum(self.client.request("GET", path, done=HTTPStatus.NOT_FOUND) is not None for path in paths)


class MessageIds(Workload):
    COUNT = 1000
    REPEATED = 10

    def __init__(self, deployment: Deployment) -> None:
        super().__init__(deployment)
        self.log = self.create_log("shop.orders", 3)

    def run(self, step: Step) -> None:
        ids = step.names("order", self.COUNT)
        for name, outcome in zip(ids, self._publish(ids), strict=True):
            self.log.add(step.day, outcome["partition"], outcome["offset"], [name.encode()])
        require(self.remains_of(step) == self.REPEATED, "a repeated message id was stored twice")

    def remains_of(self, step: Step) -> int:
        return sum(outcome["duplicate"] for outcome in self._publish(step.names("order", self.REPEATED)))

    def _publish(self, ids: list[str]) -> list[dict[str, Any]]:
        return self.client.publish(self.log.topic, [{"key": name, "value": name, "message_id": name} for name in ids])


class RecordKeys(Workload):
    """Keys of a compacted topic, which get a tombstone in the next step."""

    TOPIC = "shop.carts"
    COUNT = 200

    def __init__(self, deployment: Deployment) -> None:
        super().__init__(deployment)
        self.client.create_topic(self.TOPIC, cleanup_policy="compact", max_compaction_lag_ms=DAY_SECONDS * 1000)
        self.keys: list[str] = []

    def run(self, step: Step) -> None:
        live = {key: value for key, value in self._read().items() if value}
        require(live == {key: key for key in self.keys}, f"{self.TOPIC} does not have the last value of each key")
        tombstones = [{"key": key} for key in self.keys]
        self.keys = step.names("cart", self.COUNT)
        self.client.publish(self.TOPIC, tombstones + [{"key": key, "value": key} for key in self.keys])

    def remains_of(self, step: Step) -> int:
        return len(self._read().keys() & step.names("cart", self.COUNT))

    def _read(self) -> dict[str, str | None]:
        records = map(json.loads, self.client.run("consume", self.TOPIC, "--output=json").splitlines())
        return {record["key"]: record.get("value") for record in records}


class Groups(Workload):
    """Groups that are abandoned with unread records. One of them has had a member."""

    COUNT = 12

    def run(self, step: Step) -> None:
        joined, *others = step.names("group", self.COUNT)
        self.client.run("consume", INVOICES, "--group", joined, "--count=1")
        for name in others:
            self.client.request("PUT", f"/v1/groups/{name}/offsets", {"offsets": [{"topic": INVOICES, "partition": 0, "offset": 0}]})
        # On a slow machine, the first ones can have expired already.
        wait_until("the last new group is listed", lambda: self.count_listed("groups", "group", others[-1:]), interval=1)

    def remains_of(self, step: Step) -> int:
        return self.count_listed("groups", "group", step.names("group", self.COUNT))


class ApiKeys(Workload):
    """A principal that makes one request."""

    def __init__(self, deployment: Deployment) -> None:
        super().__init__(deployment)
        self.client = Client(deployment.admin)

    def run(self, step: Step) -> None:
        name = step.name("key")

        def delete() -> None:
            if self.remains_of(step):
                self.deployment.admin.run("key", "delete", name, "--yes")

        def create() -> Client:
            # The secret of an earlier attempt is lost.
            delete()
            return Client(self.deployment.create_key(name))

        retry(f"the creation of {name}", create).request("GET", "/v1/topics")
        wait_until(f"{name} is listed", lambda: self.remains_of(step), interval=1)
        retry(f"the deletion of {name}", delete)

    def remains_of(self, step: Step) -> int:
        return int(step.name("key") in self.client.run("key", "list"))


class Deliveries(Workload):
    """Scheduled messages, which are due after the next jump. A new subscription and a new queue then deliver them, and are deleted."""

    TOPIC = "shop.reminders"
    COUNT = 10

    def __init__(self, deployment: Deployment) -> None:
        super().__init__(deployment)
        self.client.create_topic(self.TOPIC)
        with deployment.clients.entered():
            self.receiver = Receiver(host=deployment.clients.address)
        self.scheduled: set[str] = set()

    def run(self, step: Step) -> None:
        webhook, queue = step.names("subscription", 2)
        self._subscribe(webhook, endpoint=self.receiver.url)
        self._subscribe(queue, config={"delivery": "pull", "attempt_timeout_ms": "5000"})
        wait_until(f"{webhook} has delivered all scheduled messages", lambda: self.scheduled <= set(self.receiver.accepted.values()))
        wait_until(f"{queue} has delivered all scheduled messages", lambda: self._drain(queue))
        for name in webhook, queue:
            self.client.delete(f"/v1/subscriptions/{name}")
            self.client.delete(f"/v1/topics/{name}_errors")
        self.scheduled = set(step.names("reminder", self.COUNT))
        for name in self.scheduled:
            self.client.request("POST", f"/scheduled/{self.TOPIC}", {"name": name}, headers={"X-KB-ScheduledMinutes": "10"})

    def remains_of(self, step: Step) -> int:
        return self.count_listed("subscriptions", "name", step.names("subscription", 2))

    def _subscribe(self, name: str, **fields: object) -> None:
        self.client.request("POST", "/v1/subscriptions", {"name": name, "topic": self.TOPIC, "start": "earliest", **fields}, done=HTTPStatus.CONFLICT)

    def _drain(self, queue: str) -> bool:
        if messages := self.client.request("POST", f"/v1/subscriptions/{queue}/receive?max=100&wait=1s")["messages"]:
            self.client.request("POST", f"/v1/subscriptions/{queue}/settle", {"accept": [message["receipt"] for message in messages]})
        self.scheduled -= {json.loads(message["value"])["name"] for message in messages}
        return not self.scheduled


class ServiceInstances(Workload):
    """Instances that register, get a message, and never renew their lease."""

    PATH = "/broker/services/shop.billing"
    COUNT = 5

    def run(self, step: Step) -> None:
        for name in step.names("instance", self.COUNT):
            self.client.request("PUT", f"{self.PATH}/instances/{name}", {"version": "1.0.0", "lease_ms": 3000, "registration_id": name})
            self.client.request("POST", f"{self.PATH}/messages/charge?id={name}", {"name": name})

    def remains_of(self, step: Step) -> int:
        description = json.dumps(self.client.request("GET", self.PATH))
        return sum(name in description for name in step.names("instance", self.COUNT))


def create_workloads(deployment: Deployment) -> list[Workload]:
    kinds = (Records, Producers, TransactionalIds, MessageIds, RecordKeys, Groups, ApiKeys, Deliveries, ServiceInstances)
    return [kind(deployment) for kind in kinds]


def require(condition: bool, failure: str) -> None:
    if not condition:
        raise DeploymentError(failure)
