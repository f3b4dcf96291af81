"""Tests the client of openapi-python-client. ../run.py copies this file beside the generated package."""

import os
from io import BytesIO
from typing import TypeVar

from flotilla_client import AuthenticatedClient, Client, models
from flotilla_client.api.cluster import examine_cluster
from flotilla_client.api.groups import describe_group, set_group_offsets
from flotilla_client.api.records import fetch, publish, publish_many, search
from flotilla_client.api.scheduled import cancel_scheduled, list_scheduled, schedule
from flotilla_client.api.subscriptions import (
    create_subscription,
    delete_subscription,
    describe_subscription,
)
from flotilla_client.api.topics import (
    change_topic,
    create_topic,
    describe_topic,
    list_topics,
)
from flotilla_client.api.transactions import commit_transaction, describe_transaction
from flotilla_client.types import File

T = TypeVar("T")

RUN = os.environ["RUN"]
TOPIC = f"orders-{RUN}"
# This client has no default address.
ADDRESS = os.environ["PROXY"] or os.environ["NODE"]
client = AuthenticatedClient(ADDRESS, token=os.environ["TOKEN"])


def main() -> None:
    # Each step uses the records of the earlier ones.
    check_topics()
    check_publish()
    check_keys()
    check_batch()
    check_search()
    check_schedule()
    check_transaction()
    check_groups()
    check_subscriptions()
    check_cluster()
    check_problems()


def check_topics() -> None:
    config = models.NewTopicBodyConfig.from_dict({"retention.ms": "7d"})
    body = models.NewTopicBody(name=TOPIC, partitions=8, config=config)
    equal(expect(models.TopicBody, create_topic.sync(client=client, body=body)).config["retention_ms"], "604800000")

    change_retention("1h")
    described = expect(models.TopicBody, describe_topic.sync(TOPIC, client=client))
    equal(described.config["retention_ms"], "3600000")
    equal(len(described.partitions), 8)
    assert change_retention(None).config.to_dict().get("retention_ms") != "3600000"
    assert TOPIC in [line.name for line in expect(models.TopicsBody, list_topics.sync(client=client)).topics]


def change_retention(value: str | None) -> models.TopicBody:
    body = models.TopicChangeBody(config=models.TopicChangeBodyConfig.from_dict({"retention.ms": value}))
    return expect(models.TopicBody, change_topic.sync(TOPIC, client=client, body=body))


def check_publish() -> None:
    body = payload(b'{"order_id":101}')
    record = read(publish.sync(TOPIC, client=client, body=body, flotilla_partition=0, flotilla_content_type="application/json"))
    equal(record.value, '{"order_id":101}')
    equal({header.key: header.value for header in record.headers}["content-type"], "application/json")
    equal(read(publish.sync(TOPIC, client=client, body=payload(b"\x00\xff\x80"), flotilla_partition=0)).value_base64, "AP+A")


def check_keys() -> None:
    single = read(publish.sync(TOPIC, client=client, body=payload(b"paid"), flotilla_encoding="percent", flotilla_key="Zo%C3%AB"))
    many = publish_many.sync(TOPIC, client=client, body=[models.NewRecord(key="Zoë", value="sent")])
    in_batch = read(expect(models.OutcomesBody, many).outcomes[0])
    equal(single.partition, in_batch.partition)
    equal([single.key, in_batch.key], ["Zoë", "Zoë"])


def check_batch() -> None:
    records = [models.NewRecord(value={"total": 12}), models.NewRecord(value="lost", partition=99)]
    response = publish_many.sync_detailed(TOPIC, client=client, body=records)
    equal(response.status_code, 207)
    result = expect(models.OutcomesBody, response.parsed)
    equal(result.published, 1)
    equal(read(result.outcomes[0]).value, '{"total":12}')
    equal(expect(models.ProblemBody, result.outcomes[1]).code, "UNKNOWN_PARTITION")


def check_search() -> None:
    found = expect(models.SearchBody, search.sync(TOPIC, client=client, key="Zoë", text="paid"))
    equal([(record.value, record.truncated) for record in found.records], [("paid", False)])


def check_schedule() -> None:
    response = schedule.sync(TOPIC, client=client, body=payload(b"later"), x_kb_scheduled_minutes=60)
    scheduled_id = expect(models.NewScheduledBody, response).scheduled_id
    equal(waiting_ids(), [scheduled_id])
    equal(cancel_scheduled.sync_detailed(scheduled_id, client=client).status_code, 204)
    equal(waiting_ids(), [])


def waiting_ids() -> list[str]:
    waiting = expect(models.ScheduledListBody, list_scheduled.sync(client=client, topic=TOPIC))
    return [message.scheduled_id for message in waiting.messages]


def check_transaction() -> None:
    transaction_id = f"order:17/{RUN}"
    body = models.CommitBody(records=[models.NewRecord(topic=TOPIC, value="committed")])
    committed = expect(models.CommittedBody, commit_transaction.sync(transaction_id, client=client, body=body))
    equal(committed.duplicate, False)
    equal(read(committed.records[0]).value, "committed")
    equal(expect(models.TransactionBody, describe_transaction.sync(transaction_id, client=client)).transaction.state, "committed")


def check_groups() -> None:
    group = f"billing-{RUN}"
    body = models.OffsetsBody(offsets=[models.OffsetBody(topic=TOPIC, partition=0, offset=1)])
    equal(set_group_offsets.sync_detailed(group, client=client, body=body).status_code, 204)
    lag = expect(models.GroupBody, describe_group.sync(group, client=client)).partitions[0]
    equal(lag.committed_offset, 1)
    equal(lag.lag, expect(int, lag.high_watermark) - 1)


def check_subscriptions() -> None:
    name = f"hook-{RUN}"
    body = models.NewSubscriptionBody(name=name, topic=TOPIC, endpoint=os.environ["ENDPOINT"], start="latest")
    equal(expect(models.SubscriptionBody, create_subscription.sync(client=client, body=body)).name, name)
    equal(expect(models.SubscriptionBody, describe_subscription.sync(name, client=client)).topic, TOPIC)
    equal(delete_subscription.sync_detailed(name, client=client).status_code, 204)
    equal(expect(models.ProblemBody, describe_subscription.sync(name, client=client)).status, 404)


def check_cluster() -> None:
    equal([node.up for node in expect(models.ClusterBody, examine_cluster.sync(client=client)).nodes], [True])


def check_problems() -> None:
    equal(expect(models.ProblemBody, describe_topic.sync("missing", client=client)).code, "UNKNOWN_TOPIC")
    equal(expect(models.ProblemBody, list_topics.sync(client=Client(ADDRESS))).status, 401)


def read(outcome: object) -> models.RecordBody:
    published = expect(models.PublishedBody, outcome)
    fetched = fetch.sync(TOPIC, client=client, partition=published.partition, offset=str(published.offset), wait_ms=10_000)
    return expect(models.FetchedBody, fetched).records[0]


def payload(content: bytes) -> File:
    return File(payload=BytesIO(content))


def expect(kind: type[T], value: object) -> T:
    assert isinstance(value, kind), f"got {value!r}, expected {kind.__name__}"
    return value


def equal(actual: object, expected: object) -> None:
    assert actual == expected, f"got {actual!r}, expected {expected!r}"


if __name__ == "__main__":
    main()
