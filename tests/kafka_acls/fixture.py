"""The users, topics, groups and transactions that both clusters have between requests."""

import hashlib
import time
from contextlib import suppress

from tests.deployment.kafka import array, string
from tests.kafka.differences import Fields

from .acls import EVERY_ACL, Acl, Operation, Pattern, Permission, Resource
from .callers import ADMINISTRATOR, CALLERS, PASSWORD, PROBE, SCRAM, Caller
from .cluster import Cluster, attempts
from .connection import AuthenticationError
from .servers import DAY_MS, START_SECONDS
from .verdict import Verdict, error_codes

TOPICS = ("orders", "orders.eu", "orders_us", "billing")
SUBSCRIBED = ("orders.eu", "billing")
# These have offsets and no members. The second resembles the form in which Flotilla stores the first.
IDLE_GROUPS = ("shop:billing", "shop_3Abilling", "shop café", "billing")
CLASSIC_GROUP = "shop classic"
CONSUMER_GROUP = "shop:consumers"
SHARE_GROUP = "shop:workers"
GROUPS = (*IDLE_GROUPS, CLASSIC_GROUP, CONSUMER_GROUP, SHARE_GROUP)
TRANSACTIONS = ("shop:tx 1", "shop_tx", "billing")
OPEN_TRANSACTIONS = ("shop:open", "shop_open")
MEMBER = "bWVtYmVyLW9mLWEtdGVzdA"
HEARTBEAT_SECONDS = 5
UNKNOWN_TOPIC = 3


class Fixture:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.marker_count = 0
        self.heartbeat_time = 0.0
        self.heartbeats = {"ConsumerGroupHeartbeat": first_heartbeat(CONSUMER_GROUP, SUBSCRIBED),
                           "ShareGroupHeartbeat": first_heartbeat(SHARE_GROUP, SUBSCRIBED)}
        # A user that is refused here fails to authenticate, which is reported as a difference.
        for caller in [*CALLERS, PROBE]:
            if caller.method in ("PLAIN", *SCRAM):
                response = cluster.administer("AlterUserScramCredentials", Upsertions=[credential(caller)])
                if error_codes(response):
                    print(f"{cluster.name} refuses a user: {response}")
        wait_for_login(cluster, PROBE)
        for topic in TOPICS:
            create_topic(cluster, on_first_node(topic))
        cluster.require("FindCoordinator", 3, Key=CLASSIC_GROUP)
        cluster.require("FindCoordinator", 3, Key=TRANSACTIONS[0], KeyType=1)
        for group in IDLE_GROUPS:
            commit_offsets(cluster, group)
        for transaction in TRANSACTIONS:
            new_producer(cluster, transaction)
        for transaction in OPEN_TRANSACTIONS:
            cluster.require("AddPartitionsToTxn", **added_partitions(cluster, new_producer(cluster, transaction), SUBSCRIBED))
        self.classic_member = join_classic_group(cluster, CLASSIC_GROUP)
        self.keep_members()

    def install(self, acls: list[Acl]) -> Verdict:
        """Replaces all ACLs, and waits until every node applies them. The verdict names those that are invalid."""
        self.cluster.require("DeleteAcls", Filters=[EVERY_ACL.filter()])
        results = self.cluster.administer("CreateAcls", Creations=[acl.creation() for acl in acls])["Results"] if acls else []
        refused = [(acl, result) for acl, result in zip(acls, results, strict=True) if result["ErrorCode"]]
        self.marker_count += 1
        marker = Acl(Permission.ALLOW, PROBE.principal, "*", Operation.DESCRIBE, Resource.TOPIC, Pattern.LITERAL, str(self.marker_count))
        self.cluster.require("CreateAcls", Creations=[marker.creation()])
        for route in self.cluster.routes(ADMINISTRATOR):
            for _ in attempts(f"{self.cluster.name} has the ACLs"):
                if self.cluster.ask(route, "DescribeAcls", 3, marker.filter())["Resources"]:
                    break
        facts = {f"error {result['ErrorCode']} for {acl}" for acl, result in refused}
        return Verdict(facts, bool(refused), [str(result["ErrorMessage"]) for _, result in refused])

    def keep_members(self) -> None:
        if time.monotonic() - self.heartbeat_time < HEARTBEAT_SECONDS:
            return
        for _ in attempts(f"the members in {self.cluster.name} have their partitions"):
            self._heartbeat()
            if self._is_assigned("ConsumerGroupDescribe", CONSUMER_GROUP) and self._is_assigned("ShareGroupDescribe", SHARE_GROUP):
                break

    def _heartbeat(self) -> None:
        self.heartbeat_time = time.monotonic()
        self.cluster.require("Heartbeat", **self.classic_member)
        for name, fields in self.heartbeats.items():
            response = self.cluster.administer(name, **fields)
            if response["ErrorCode"]:
                # The session has expired during requests that timed out.
                fields.update(MemberEpoch=0, TopicPartitions=[])
                response = self.cluster.require(name, **fields)
            # The next heartbeat acknowledges the assignment.
            fields.update(response["Assignment"] or {}, MemberEpoch=response["MemberEpoch"])

    def _is_assigned(self, request: str, group: str) -> bool:
        [member] = self.cluster.require(request, GroupIds=[group])["Groups"][0]["Members"]
        return len(member["Assignment"]["TopicPartitions"]) == len(SUBSCRIBED)


def agree_on_versions(clusters: list[Cluster]) -> None:
    announced: dict[int, set[int]] = {}
    for cluster in clusters:
        wait_for_login(cluster, ADMINISTRATOR)
        for entry in cluster.require("ApiVersions", 0)["ApiKeys"]:
            versions = set(range(entry["MinVersion"], entry["MaxVersion"] + 1))
            announced[entry["ApiKey"]] = announced.get(entry["ApiKey"], versions) & versions
        cluster.announced = announced


def wait_for_login(cluster: Cluster, caller: Caller) -> None:
    for route in cluster.routes(caller):
        for _ in attempts(f"{cluster.name} accepts {caller}", START_SECONDS):
            with suppress(OSError, AuthenticationError):
                if len(cluster.ask(route, "Metadata", 9, {})["Brokers"]) == cluster.node_count:
                    break


def credential(caller: Caller) -> Fields:
    mechanism, digest = SCRAM.get(caller.method, SCRAM["SCRAM-SHA-512"])
    salt = b"the salt of a test"
    salted = hashlib.pbkdf2_hmac(digest, PASSWORD.encode(), salt, 4096)
    return {"Name": caller.name, "Mechanism": mechanism, "Iterations": 4096, "Salt": salt, "SaltedPassword": salted}


def on_first_node(topic: str) -> Fields:
    """With one replica the leader is known, so a request can have several topics."""
    return {"Name": topic, "NumPartitions": -1, "ReplicationFactor": -1, "Assignments": [{"BrokerIds": [1]}]}


def on_any_node(topic: str) -> Fields:
    return {"Name": topic, "NumPartitions": 1, "ReplicationFactor": 1}


def create_topic(cluster: Cluster, topic: Fields) -> None:
    cluster.topic_ids[topic["Name"]] = cluster.require("CreateTopics", Topics=[topic])["Topics"][0]["TopicId"]
    wait_for_topic(cluster, topic["Name"], set())


def delete_topic(cluster: Cluster, topic: str) -> None:
    cluster.administer("DeleteTopics", 5, TopicNames=[topic])
    cluster.topic_ids.pop(topic, None)
    wait_for_topic(cluster, topic, {UNKNOWN_TOPIC})


def wait_for_topic(cluster: Cluster, topic: str, errors: set[int]) -> None:
    for route in cluster.routes(ADMINISTRATOR):
        for _ in attempts(f"the metadata of {topic} in {cluster.name} has the errors {list(errors)}"):
            if error_codes(cluster.ask(route, "Metadata", 9, {"Topics": [{"Name": topic}], "AllowAutoTopicCreation": False})) == errors:
                break


def commit_offsets(cluster: Cluster, group: str) -> None:
    cluster.require("OffsetCommit", GroupId=group, Topics=[cluster.topic(topic, CommittedOffset=0) for topic in SUBSCRIBED])


def classic_join(group: str) -> Fields:
    subscription = bytes(2) + array([string(topic) for topic in SUBSCRIBED]) + bytes(4)
    return {"GroupId": group, "SessionTimeoutMs": 600_000, "RebalanceTimeoutMs": 5_000, "ProtocolType": "consumer",
            "Protocols": [{"Name": "range", "Metadata": subscription}]}


def join_classic_group(cluster: Cluster, group: str) -> Fields:
    joined = cluster.require("JoinGroup", 3, **classic_join(group))
    member = {"GroupId": group, "MemberId": joined["MemberId"], "GenerationId": joined["GenerationId"]}
    assignment = bytes(2) + array([string(topic) + array([bytes(4)]) for topic in SUBSCRIBED]) + bytes(4)
    cluster.require("SyncGroup", 3, **member, Assignments=[{**member, "Assignment": assignment}])
    return member


def first_heartbeat(group: str, topics: tuple[str, ...]) -> Fields:
    return {"GroupId": group, "MemberId": MEMBER, "RebalanceTimeoutMs": 60_000, "SubscribedTopicNames": topics, "TopicPartitions": []}


def new_producer(cluster: Cluster, transaction: str) -> Fields:
    response = cluster.require("InitProducerId", TransactionalId=transaction, TransactionTimeoutMs=DAY_MS)
    return {"TransactionalId": transaction, "ProducerId": response["ProducerId"], "ProducerEpoch": response["ProducerEpoch"]}


def added_partitions(cluster: Cluster, producer: Fields, topics: tuple[str, ...]) -> Fields:
    fields = {**producer, "Topics": [cluster.topic(topic) for topic in topics]}
    return {f"V3AndBelow{key}": value for key, value in fields.items()}
