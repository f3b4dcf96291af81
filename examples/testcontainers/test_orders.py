"""Tests against a node in a container, whose ports are mapped at random. docs/testing.md shows the fixture."""

import json
from pathlib import Path
from urllib.request import urlopen

import pytest
from confluent_kafka import Consumer, Producer
from testcontainers.core.container import DockerContainer


@pytest.fixture(scope="session")
def flotilla():
    container = (
        DockerContainer("flotilla:latest")
        .with_env("WAIT_FOR_ADDRESSES", "true")
        .with_exposed_ports(7402, 9092)
        .with_copy_into_container(Path(__file__).with_name("topics.yaml"), "/tmp/topics.yaml")
    )
    with container:
        host = container.get_container_host_ip()
        kafka = f"{host}:{container.get_exposed_port(9092)}"
        for command in (f"advertise kafka={kafka}", "flotilla apply -f /tmp/topics.yaml"):
            result = container.exec(command)
            assert result.exit_code == 0, result.output
        yield {"kafka": kafka, "http": f"http://{host}:{container.get_exposed_port(7402)}"}


def test_group_receives_produced_record(flotilla):
    producer = Producer({"bootstrap.servers": flotilla["kafka"]})
    producer.produce("orders", key="101", value="paid")
    assert producer.flush(30) == 0

    settings = {"bootstrap.servers": flotilla["kafka"], "group.id": "billing", "auto.offset.reset": "earliest"}
    with Consumer(settings) as consumer:
        consumer.subscribe(["orders"])
        record = consumer.poll(30)
        assert record is not None
        assert record.error() is None
        assert (record.key(), record.value()) == (b"101", b"paid")
        consumer.commit(record, asynchronous=False)


def test_topic_has_partitions_of_topics_file(flotilla):
    with urlopen(f"{flotilla['http']}/v1/topics/orders", timeout=30) as response:
        assert len(json.load(response)["partitions"]) == 3
