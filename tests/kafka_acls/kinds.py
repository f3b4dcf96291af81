"""The kinds of requests. Each leaves the fixture as it was, whatever its verdict is."""

import struct
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

from tests.deployment.kafka import TRANSACTIONAL, batch
from tests.kafka.differences import Fields

from . import fixture
from .acls import EVERY_ACL, Acl, Operation, Pattern, Permission, Resource
from .callers import PROBE, Caller
from .case import Kind, Run
from .fixture import MEMBER, SHARE_GROUP, SUBSCRIBED, TOPICS
from .verdict import REFUSALS, UNLISTED, error_codes

KINDS: list[Kind] = []
WITH_MISSING = (*TOPICS, "orders.missing")
TEMPORARY_TOPIC = "orders.tmp"
TEMPORARY_CLASSIC_GROUPS = ("shop:tmp classic", "shop_tmp-classic")
TEMPORARY_SHARE_GROUPS = ("shop:tmp share", "shop_tmp-share")
RECORDS = [(b"key", b"value")]
WITH_OPERATIONS: Fields = {f"Include{scope}AuthorizedOperations": True for scope in ("", "Topic", "Cluster")}
UNRELATED_ACL = Acl(Permission.ALLOW, PROBE.principal, "*", Operation.READ, Resource.TOPIC, Pattern.LITERAL, "unrelated")
MEMBER_ID_REQUIRED = 79
# The weight of kinds that wait for an election or a rebalance: about 40 requests in 2,000 sets.
SLOW = 0.16


def kind(accesses: str, **options: Any) -> Callable[[Callable[[Run], None]], None]:
    return lambda send: KINDS.append(Kind(send, accesses, **options))


# Records


@kind("WRITE:TOPIC", topics=WITH_MISSING)
def produce(run: Run) -> None:
    run.ask("Produce", Acks=-1, TopicData=topic_data(run, batch(RECORDS)))


def topic_data(run: Run, records: bytes) -> list[Fields]:
    return [{**topic, "PartitionData": [{"Records": records}]} for topic in run.topics()]


@kind("READ:TOPIC", topics=WITH_MISSING)
def fetch(run: Run) -> None:
    run.ask("Fetch", Topics=run.topics(PartitionMaxBytes=100))


@kind("DESCRIBE:TOPIC", topics=WITH_MISSING)
def list_offsets(run: Run) -> None:
    run.ask("ListOffsets", ReplicaId=-1, Topics=run.topics(Timestamp=run.random.choice([-2, -1, 1])))


@kind("DESCRIBE:TOPIC CLUSTER_ACTION:CLUSTER", topics=WITH_MISSING)
def offset_for_leader_epoch(run: Run) -> None:
    run.ask("OffsetForLeaderEpoch", ReplicaId=-1, Topics=run.topics(LeaderEpoch=0))


@kind("DELETE:TOPIC", topics=WITH_MISSING)
def delete_records(run: Run) -> None:
    run.ask("DeleteRecords", Topics=run.topics(Offset=0))


# Topics


@kind("DESCRIBE:TOPIC DESCRIBE:CLUSTER", topics=WITH_MISSING)
def metadata_by_name(run: Run) -> None:
    run.ask("Metadata", range(4, 100), Topics=[{"Name": name} for name in run.case.topics], AllowAutoTopicCreation=False, **WITH_OPERATIONS)


@kind("DESCRIBE:TOPIC")
def metadata_by_id(run: Run) -> None:
    response = run.ask("Metadata", range(12, 100), Topics=[{**topic, "Name": None} for topic in run.topics()], **WITH_OPERATIONS)
    run.verdict.add_list((topic["Name"] for topic in response["Topics"] if topic["Name"]), run.case.topics)


@kind("DESCRIBE:TOPIC")
def metadata_of_all(run: Run) -> None:
    record_topics(run, run.send("Metadata", range(1, 100), Topics=None, **WITH_OPERATIONS))


def record_topics(run: Run, response: Fields) -> None:
    topics = [topic for topic in response["Topics"] if not UNLISTED.search(topic["Name"])]
    run.record("Topics", {**response, "Topics": topics})
    run.verdict.add_list((topic["Name"] for topic in topics), TOPICS)


@kind("DESCRIBE:TOPIC CREATE:TOPIC CREATE:CLUSTER", topics=(TEMPORARY_TOPIC,), weight=SLOW)
def metadata_with_creation(run: Run) -> None:
    response = run.send("Metadata", Topics=[{"Name": TEMPORARY_TOPIC}], AllowAutoTopicCreation=True)
    if error_codes(response).intersection(REFUSALS):
        run.record("Metadata", response)
    else:
        # Kafka responds before it has created the topic.
        fixture.wait_for_topic(run.cluster, TEMPORARY_TOPIC, set())
    fixture.delete_topic(run.cluster, TEMPORARY_TOPIC)


@kind("DESCRIBE:TOPIC", topics=WITH_MISSING)
def describe_topic_partitions(run: Run) -> None:
    run.ask("DescribeTopicPartitions", Topics=run.topics())


@kind("DESCRIBE:TOPIC")
def describe_all_topic_partitions(run: Run) -> None:
    record_topics(run, run.send("DescribeTopicPartitions"))


@kind("CREATE:TOPIC CREATE:CLUSTER DESCRIBE_CONFIGS:TOPIC", topics=(TEMPORARY_TOPIC,), weight=SLOW)
def create_topics(run: Run) -> None:
    [topic] = run.ask("CreateTopics", Topics=[new_topic(run, TEMPORARY_TOPIC)])["Topics"]
    if topic.get("Configs"):
        run.verdict.facts.add("shows the settings")
    if not topic["ErrorCode"]:
        fixture.wait_for_topic(run.cluster, TEMPORARY_TOPIC, set())
    fixture.delete_topic(run.cluster, TEMPORARY_TOPIC)


@kind("CREATE:TOPIC CREATE:CLUSTER", topics=("orders", "orders.missing", "billing.missing"))
def validate_topics(run: Run) -> None:
    run.ask("CreateTopics", Topics=[new_topic(run, name) for name in run.case.topics], validateOnly=True)


def new_topic(run: Run, name: str) -> Fields:
    plain = fixture.on_any_node(name)
    topic = run.random.choice([plain, {**plain, "Configs": [{"Name": "retention.ms", "Value": "3600000"}]}, fixture.on_first_node(name)])
    run.verdict.notes.append(str(topic))
    return topic


@kind("DELETE:TOPIC DELETE:CLUSTER", topics=(TEMPORARY_TOPIC,), weight=SLOW)
def delete_topics(run: Run) -> None:
    fixture.create_topic(run.cluster, fixture.on_any_node(TEMPORARY_TOPIC))
    if run.random.random() < 0.5:
        run.ask("DeleteTopics", TopicNames=[TEMPORARY_TOPIC], Topics=[{"Name": TEMPORARY_TOPIC}])
    else:
        [topic] = run.ask("DeleteTopics", range(6, 100), Topics=[{"TopicId": run.cluster.topic_ids[TEMPORARY_TOPIC]}])["Responses"]
        run.verdict.facts.add(f"the id has the name {topic['Name']}")
    fixture.delete_topic(run.cluster, TEMPORARY_TOPIC)


@kind("DELETE:TOPIC", topics=("orders.missing",))
def delete_missing_topics(run: Run) -> None:
    run.ask("DeleteTopics", TopicNames=run.case.topics, Topics=[{"Name": name} for name in run.case.topics])


@kind("ALTER:TOPIC", topics=WITH_MISSING)
def create_partitions(run: Run) -> None:
    assignments = run.random.choice([None, [{"BrokerIds": [1]}]])
    run.verdict.notes.append(f"assignments {assignments}")
    run.ask("CreatePartitions", Topics=[{**topic, "Count": 2, "Assignments": assignments} for topic in run.topics()], ValidateOnly=True)


# Settings


@kind("DESCRIBE_CONFIGS:TOPIC", topics=WITH_MISSING)
def describe_topic_configs(run: Run) -> None:
    run.ask("DescribeConfigs", Resources=topic_settings(run))


@kind("DESCRIBE_CONFIGS:GROUP")
def describe_group_configs(run: Run) -> None:
    run.ask("DescribeConfigs", Resources=group_settings(run))


@kind("DESCRIBE_CONFIGS:CLUSTER")
def describe_broker_configs(run: Run) -> None:
    run.ask("DescribeConfigs", Resources=broker_settings(run.random.choice(["", "1"])))


@kind("ALTER_CONFIGS:TOPIC DELETE:TOPIC", topics=WITH_MISSING)
def alter_topic_configs(run: Run) -> None:
    alter_configs(run, topic_settings(run))


@kind("ALTER_CONFIGS:GROUP")
def alter_group_configs(run: Run) -> None:
    alter_configs(run, group_settings(run))


@kind("ALTER_CONFIGS:CLUSTER")
def alter_broker_configs(run: Run) -> None:
    resources = broker_settings("")
    run.ask("IncrementalAlterConfigs", Resources=resources, ValidateOnly=run.random.random() < 0.6)
    deletions = [{**config, "ConfigOperation": 1} for config in resources[0]["Configs"]]
    run.cluster.require("IncrementalAlterConfigs", Resources=[{**resources[0], "Configs": deletions}])


def alter_configs(run: Run, resources: list[Fields]) -> None:
    is_dry_run = run.random.random() < 0.6
    run.verdict.notes.append(f"validate only: {is_dry_run}")
    run.ask(run.random.choice(["AlterConfigs", "IncrementalAlterConfigs"]), Resources=resources, ValidateOnly=is_dry_run)
    if not is_dry_run:
        run.cluster.administer("AlterConfigs", Resources=[{**resource, "Configs": []} for resource in resources])


def topic_settings(run: Run) -> list[Fields]:
    return [setting(2, topic, "retention.ms", "86400000") for topic in run.case.topics]


def group_settings(run: Run) -> list[Fields]:
    return [setting(32, run.group, run.random.choice(["consumer.session.timeout.ms", "share.session.timeout.ms"]), "50000")]


def broker_settings(broker: str) -> list[Fields]:
    return [setting(4, broker, "message.max.bytes", "2000000")]


def setting(resource_type: int, resource: str, key: str, value: str) -> Fields:
    return {"ResourceType": resource_type, "ResourceName": resource, "ConfigurationKeys": [key], "Configs": [{"Name": key, "Value": value}]}


@kind("DESCRIBE_CONFIGS:CLUSTER")
def list_config_resources(run: Run) -> None:
    response = run.ask("ListConfigResources", ResourceTypes=[2])
    run.verdict.add_list((resource["ResourceName"] for resource in response["ConfigResources"]), [])


# Offsets and groups


@kind("DESCRIBE:GROUP")
def find_group_coordinator(run: Run) -> None:
    run.ask("FindCoordinator", Key=run.group, CoordinatorKeys=[run.group])


@kind("READ:GROUP READ:TOPIC", topics=(*SUBSCRIBED, "orders.missing"))
def offset_commit(run: Run) -> None:
    run.ask("OffsetCommit", GroupId=run.group, Topics=run.topics(CommittedOffset=0))


@kind("DESCRIBE:GROUP DESCRIBE:TOPIC")
def offset_fetch(run: Run) -> None:
    fetch_offsets(run, range(100), run.topics())


@kind("DESCRIBE:GROUP DESCRIBE:TOPIC", topics=SUBSCRIBED)
def offset_fetch_of_all(run: Run) -> None:
    fetch_offsets(run, range(2, 100), None)


def fetch_offsets(run: Run, versions: range, topics: list[Fields] | None) -> None:
    group: Fields = {"GroupId": run.group, "Topics": topics}
    response = run.ask("OffsetFetch", versions, **group, Groups=[group])
    entries = response.get("Groups", [response])[0]["Topics"]
    shown = {entry.get("Name") or entry["TopicId"] for entry in entries if entry["Partitions"][0]["CommittedOffset"] >= 0}
    run.verdict.add_list((name for name in TOPICS if shown & {name, run.cluster.topic_ids[name]}), [] if topics else SUBSCRIBED)


@kind("DELETE:GROUP READ:TOPIC", topics=SUBSCRIBED)
def offset_delete(run: Run) -> None:
    run.ask("OffsetDelete", GroupId=run.group, Topics=run.topics(PartitionIndex=0))
    fixture.commit_offsets(run.cluster, run.group)


@kind("DELETE:GROUP", groups=(*fixture.GROUPS, "shop:missing"))
def delete_groups(run: Run) -> None:
    run.ask("DeleteGroups", GroupsNames=[run.group])
    if run.group in fixture.IDLE_GROUPS:
        fixture.commit_offsets(run.cluster, run.group)


@kind("DESCRIBE:GROUP DESCRIBE:CLUSTER", groups=fixture.GROUPS)
def list_groups(run: Run) -> None:
    responses = run.ask_all_nodes("ListGroups")
    run.verdict.add_list((group["GroupId"] for response in responses for group in response["Groups"]), fixture.GROUPS)


@kind("DESCRIBE:GROUP", groups=(fixture.CLASSIC_GROUP, fixture.IDLE_GROUPS[0], "shop:missing"))
def describe_groups(run: Run) -> None:
    [group] = run.ask("DescribeGroups", Groups=[run.group], **WITH_OPERATIONS)["Groups"]
    run.verdict.add_list((name for member in group["Members"] for name in SUBSCRIBED if name.encode() in member["MemberAssignment"]), [])


@kind("READ:GROUP", groups=TEMPORARY_CLASSIC_GROUPS, weight=SLOW)
def join_group(run: Run) -> None:
    response = run.send("JoinGroup", **fixture.classic_join(run.group))
    if response["ErrorCode"] == MEMBER_ID_REQUIRED:
        response = run.send("JoinGroup", **fixture.classic_join(run.group), MemberId=response["MemberId"])
    run.record("JoinGroup", response)
    if not response["ErrorCode"]:
        run.cluster.require("LeaveGroup", GroupId=run.group, Members=[{"MemberId": response["MemberId"]}])


@kind("READ:GROUP", groups=(fixture.CLASSIC_GROUP,))
def sync_group(run: Run) -> None:
    run.ask("SyncGroup", **run.fixture.classic_member, ProtocolType="consumer", ProtocolName="range")


@kind("READ:GROUP", groups=(fixture.CLASSIC_GROUP,))
def heartbeat(run: Run) -> None:
    run.ask("Heartbeat", **run.fixture.classic_member)


@kind("READ:GROUP", groups=TEMPORARY_CLASSIC_GROUPS, weight=SLOW)
def leave_group(run: Run) -> None:
    member = fixture.join_classic_group(run.cluster, run.group)
    if error_codes(run.ask("LeaveGroup", **member, Members=[member])):
        run.cluster.require("LeaveGroup", **member, Members=[member])


@kind("READ:GROUP DESCRIBE:TOPIC", topics=WITH_MISSING, groups=("shop:tmp consumers", "shop_tmp-consumers"))
def consumer_group_heartbeat(run: Run) -> None:
    join_and_leave(run, "ConsumerGroupHeartbeat")


def join_and_leave(run: Run, request: str) -> None:
    response = run.ask(request, **fixture.first_heartbeat(run.group, run.case.topics))
    if not response["ErrorCode"]:
        run.ask(request, GroupId=run.group, MemberId=response["MemberId"] or MEMBER, MemberEpoch=-1)


@kind("DESCRIBE:GROUP DESCRIBE:TOPIC", topics=SUBSCRIBED, groups=(fixture.CONSUMER_GROUP,))
def consumer_group_describe(run: Run) -> None:
    describe_members(run, "ConsumerGroupDescribe")


def describe_members(run: Run, request: str) -> None:
    [group] = run.ask(request, GroupIds=[run.group], **WITH_OPERATIONS)["Groups"]
    run.verdict.add_list((topic["TopicName"] for member in group["Members"] for topic in member["Assignment"]["TopicPartitions"]), [])


# Share groups


@kind("READ:GROUP DESCRIBE:TOPIC", topics=SUBSCRIBED, groups=TEMPORARY_SHARE_GROUPS)
def share_group_heartbeat(run: Run) -> None:
    join_and_leave(run, "ShareGroupHeartbeat")


@kind("DESCRIBE:GROUP DESCRIBE:TOPIC", topics=SUBSCRIBED, groups=(SHARE_GROUP,))
def share_group_describe(run: Run) -> None:
    describe_members(run, "ShareGroupDescribe")


@kind("READ:GROUP READ:TOPIC", topics=SUBSCRIBED, groups=("shop:tmp fetches",), weight=0.5)
def share_fetch(run: Run) -> None:
    with share_session(run) as response:
        run.record("ShareFetch", response)


@kind("READ:GROUP READ:TOPIC", topics=SUBSCRIBED, groups=("shop:tmp fetches",), weight=0.5)
def share_acknowledge(run: Run) -> None:
    """The record does not exist, so an authorized request gets another error."""
    topics = run.topics(AcknowledgementBatches=[{"FirstOffset": 10**9, "LastOffset": 10**9, "AcknowledgeTypes": [1]}])
    with share_session(run):
        run.ask("ShareAcknowledge", GroupId=run.group, MemberId=MEMBER, ShareSessionEpoch=1, Topics=topics)


@contextmanager
def share_session(run: Run) -> Iterator[Fields]:
    run.cluster.require("ShareGroupHeartbeat", **fixture.first_heartbeat(run.group, SUBSCRIBED))
    yield run.send("ShareFetch", GroupId=run.group, MemberId=MEMBER, MaxRecords=1, BatchSize=1, Topics=run.topics(PartitionIndex=0))
    run.send("ShareAcknowledge", GroupId=run.group, MemberId=MEMBER, ShareSessionEpoch=-1)
    run.cluster.administer("ShareGroupHeartbeat", GroupId=run.group, MemberId=MEMBER, MemberEpoch=-1)


@kind("DESCRIBE:GROUP DESCRIBE:TOPIC", topics=SUBSCRIBED, groups=(SHARE_GROUP,))
def describe_share_group_offsets(run: Run) -> None:
    run.ask("DescribeShareGroupOffsets", Groups=[{"GroupId": run.group, "Topics": run.topics()}])


@kind("DESCRIBE:GROUP DESCRIBE:TOPIC", topics=SUBSCRIBED, groups=(SHARE_GROUP,))
def describe_all_share_group_offsets(run: Run) -> None:
    [group] = run.ask("DescribeShareGroupOffsets", Groups=[{"GroupId": run.group, "Topics": None}])["Groups"]
    run.verdict.add_list((topic["TopicName"] for topic in group["Topics"]), SUBSCRIBED)


@kind("READ:GROUP READ:TOPIC", topics=SUBSCRIBED, groups=("shop:tmp altered",), weight=0.3)
def alter_share_group_offsets(run: Run) -> None:
    run.ask("AlterShareGroupOffsets", GroupId=run.group, Topics=run.topics(StartOffset=0))


@kind("DELETE:GROUP READ:TOPIC", topics=("billing",), groups=("shop:tmp deleted",), weight=SLOW)
def delete_share_group_offsets(run: Run) -> None:
    run.cluster.require("AlterShareGroupOffsets", GroupId=run.group, Topics=run.topics(StartOffset=0))
    run.ask("DeleteShareGroupOffsets", GroupId=run.group, Topics=run.topics())


# Producers and transactions


@kind("DESCRIBE:TRANSACTION")
def find_transaction_coordinator(run: Run) -> None:
    run.ask("FindCoordinator", range(1, 100), KeyType=1, Key=run.case.transaction, CoordinatorKeys=[run.case.transaction])


@kind("WRITE:TOPIC IDEMPOTENT_WRITE:CLUSTER", weight=2)
def init_idempotent_producer(run: Run) -> None:
    run.ask("InitProducerId", TransactionalId=None)


@kind("WRITE:TRANSACTION")
def init_transactional_producer(run: Run) -> None:
    run.ask("InitProducerId", TransactionalId=run.case.transaction, TransactionTimeoutMs=60_000)


@kind("WRITE:TRANSACTION WRITE:TOPIC", weight=0.5)
def add_partitions_to_txn(run: Run) -> None:
    with transaction(run) as producer:
        run.ask("AddPartitionsToTxn", **fixture.added_partitions(run.cluster, producer, run.case.topics))


@kind("WRITE:TRANSACTION WRITE:TOPIC", weight=0.5)
def transactional_produce(run: Run) -> None:
    """From version 12, the request itself adds its partitions to the transaction."""
    versions = run.random.choice([range(12), range(12, 100)])
    with transaction(run) as producer:
        if 12 not in versions:
            run.cluster.require("AddPartitionsToTxn", **fixture.added_partitions(run.cluster, producer, run.case.topics))
        run.ask("Produce", versions, **transactional_records(run, producer))


def transactional_records(run: Run, producer: Fields) -> Fields:
    records = batch(RECORDS, struct.pack(">qh", producer["ProducerId"], producer["ProducerEpoch"]), TRANSACTIONAL)
    return {**producer, "Acks": -1, "TopicData": topic_data(run, records)}


@kind("WRITE:TRANSACTION READ:GROUP", weight=0.5)
def add_offsets_to_txn(run: Run) -> None:
    with transaction(run) as producer:
        run.ask("AddOffsetsToTxn", **producer, GroupId=run.group)


@kind("WRITE:TRANSACTION READ:GROUP READ:TOPIC", groups=("shop:tmp offsets", "shop_tmp-offsets"))
def txn_offset_commit(run: Run) -> None:
    """From version 5, the request itself adds its group to the transaction."""
    versions = run.random.choice([range(5), range(5, 100)])
    with transaction(run) as producer:
        if 5 not in versions:
            run.cluster.require("AddOffsetsToTxn", **producer, GroupId=run.group)
        run.ask("TxnOffsetCommit", versions, **producer, GroupId=run.group, Topics=run.topics(CommittedOffset=0))


@kind("WRITE:TRANSACTION", weight=0.5)
def end_txn(run: Run) -> None:
    with transaction(run) as producer:
        run.cluster.require("AddPartitionsToTxn", **fixture.added_partitions(run.cluster, producer, run.case.topics))
        # Before version 5, Flotilla takes the request for a delayed one if its connection is older than the transaction.
        run.cluster.disconnect(run.route("EndTxn"))
        run.ask("EndTxn", **producer, Committed=run.random.random() < 0.5)


@contextmanager
def transaction(run: Run) -> Iterator[Fields]:
    producer = fixture.new_producer(run.cluster, run.case.transaction)
    yield producer
    run.cluster.administer("EndTxn", **producer, Committed=False)


@kind("ALTER:CLUSTER CLUSTER_ACTION:CLUSTER", topics=("orders",), weight=0.5)
def write_txn_markers(run: Run) -> None:
    with transaction(run) as producer:
        run.cluster.require("Produce", **transactional_records(run, producer))
        run.ask("WriteTxnMarkers", Markers=[{**producer, "Topics": run.topics()}])


@kind("READ:TOPIC", topics=WITH_MISSING)
def describe_producers(run: Run) -> None:
    run.ask("DescribeProducers", Topics=run.topics())


@kind("DESCRIBE:TRANSACTION DESCRIBE:TOPIC", topics=SUBSCRIBED, transactions=(*fixture.OPEN_TRANSACTIONS, "shop:missing"))
def describe_transactions(run: Run) -> None:
    [state] = run.ask("DescribeTransactions", TransactionalIds=[run.case.transaction])["TransactionStates"]
    run.verdict.add_list((topic["Topic"] for topic in state["Topics"]), [])


@kind("DESCRIBE:TRANSACTION")
def list_transactions(run: Run) -> None:
    responses = run.ask_all_nodes("ListTransactions")
    names = (state["TransactionalId"] for response in responses for state in response["TransactionStates"])
    run.verdict.add_list(names, [run.case.transaction])


# The cluster


@kind("DESCRIBE:CLUSTER")
def describe_cluster(run: Run) -> None:
    run.verdict.is_denied = run.ask("DescribeCluster", **WITH_OPERATIONS)["ClusterAuthorizedOperations"] == 0


@kind("DESCRIBE:CLUSTER")
def describe_quorum(run: Run) -> None:
    run.ask("DescribeQuorum", Topics=[run.cluster.topic("__cluster_metadata", PartitionIndex=0)])


@kind("ALTER:CLUSTER")
def update_features(run: Run) -> None:
    run.ask("UpdateFeatures", FeatureUpdates=[{"Feature": "transaction.version", "MaxVersionLevel": 2}], ValidateOnly=True)


@kind("DESCRIBE:CLUSTER")
def describe_log_dirs(run: Run) -> None:
    response = run.ask("DescribeLogDirs", Topics=run.random.choice([None, run.topics()]))
    run.verdict.add_list((topic["Name"] for result in response["Results"] for topic in result["Topics"]), run.case.topics)


@kind("ALTER:CLUSTER")
def alter_replica_log_dirs(run: Run) -> None:
    [directory] = run.cluster.require("DescribeLogDirs")["Results"]
    run.ask("AlterReplicaLogDirs", Dirs=[{"Path": directory["LogDir"], "Topics": run.topics()}])


@kind("ALTER:CLUSTER")
def elect_leaders(run: Run) -> None:
    run.ask("ElectLeaders", TopicPartitions=run.topics())


@kind("ALTER:CLUSTER")
def alter_partition_reassignments(run: Run) -> None:
    run.ask("AlterPartitionReassignments", Topics=run.topics(Replicas=[1]))


@kind("DESCRIBE:CLUSTER")
def list_partition_reassignments(run: Run) -> None:
    run.ask("ListPartitionReassignments", Topics=run.random.choice([None, run.topics()]))


@kind("DESCRIBE_CONFIGS:CLUSTER")
def describe_client_quotas(run: Run) -> None:
    run.ask("DescribeClientQuotas")


@kind("ALTER_CONFIGS:CLUSTER")
def alter_client_quotas(run: Run) -> None:
    entry = {"Entity": [{"EntityType": "user", "EntityName": PROBE.name}], "Ops": [{"Key": "producer_byte_rate", "Value": 1e7}]}
    run.ask("AlterClientQuotas", Entries=[entry], ValidateOnly=run.random.random() < 0.5)


@kind("DESCRIBE:CLUSTER")
def describe_user_scram_credentials(run: Run) -> None:
    """An empty list means all users. So does null, but Kafka 4.4.0 sends no response if it denies such a request."""
    response = run.ask("DescribeUserScramCredentials", Users=[])
    run.verdict.add_list((result["User"] for result in response["Results"]), [])


@kind("ALTER:CLUSTER")
def alter_user_scram_credentials(run: Run) -> None:
    run.ask("AlterUserScramCredentials", Upsertions=[fixture.credential(Caller("tmp", "SCRAM-SHA-256"))])


# ACLs


@kind("DESCRIBE:CLUSTER")
def describe_acls(run: Run) -> None:
    record_acls(run, "lists", described(run.ask("DescribeAcls", **EVERY_ACL.filter())))


@kind("ALTER:CLUSTER")
def create_acls(run: Run) -> None:
    run.ask("CreateAcls", Creations=[UNRELATED_ACL.creation()])


@kind("ALTER:CLUSTER")
def delete_acls(run: Run) -> None:
    run.ask("DeleteAcls", Filters=[UNRELATED_ACL.filter()])


def describe_by_filter(run: Run) -> None:
    for acl_filter in run.case.filters:
        record_acls(run, f"{acl_filter} finds", described(run.cluster.require("DescribeAcls", **acl_filter.filter())))
    run.verdict.is_denied = not run.verdict.facts


def delete_by_filter(run: Run) -> None:
    """Deletes the set, so it must be its last request."""
    response = run.cluster.require("DeleteAcls", Filters=[acl_filter.filter() for acl_filter in run.case.filters])
    for acl_filter, result in zip(run.case.filters, response["FilterResults"], strict=True):
        record_acls(run, f"{acl_filter} deletes", result["MatchingAcls"])
    run.verdict.is_denied = not run.verdict.facts
    [rest] = run.cluster.require("DeleteAcls", Filters=[EVERY_ACL.filter()])["FilterResults"]
    record_acls(run, "keeps", rest["MatchingAcls"])


def described(response: Fields) -> list[Fields]:
    return [resource | entry for resource in response["Resources"] for entry in resource["Acls"]]


def record_acls(run: Run, label: str, entries: list[Fields]) -> None:
    acls = [Acl.parse(entry) for entry in entries if entry["Principal"] != PROBE.principal]
    run.verdict.facts.update(f"{label} {acls.count(acl)} of {acl}" for acl in acls)
