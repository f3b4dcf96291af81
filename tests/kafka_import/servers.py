"""One broker of Kafka and one node of Flotilla on loopback, both with authentication."""

import os
import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any, TypeVar

from confluent_kafka import (  # type: ignore[import-not-found, unused-ignore]
    KafkaException,
)
from confluent_kafka.admin import (  # type: ignore[import-not-found, unused-ignore]
    AdminClient,
)

from benches.comparison.tools import java

BINARY = os.environ.get("FLOTILLA_BIN", "flotilla")
PLAINTEXT, SASL_SSL, SSL, CONTROLLER = (f"127.0.0.1:{port}" for port in range(31092, 31096))
NODE, NODE_KAFKA = "127.0.0.1:31400", "127.0.0.1:31492"
PASSWORD = "test-password"
TIMEOUT_SECONDS = 90

T = TypeVar("T")


def until(what: str, ask: Callable[[], T]) -> T:
    """Polls until the result is true. An error of Kafka's client counts as false."""
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while time.monotonic() < deadline:
        try:
            if result := ask():
                return result
        except KafkaException:
            pass
        time.sleep(0.1)
    raise AssertionError(f"timed out waiting until {what}")


class Server:
    def __init__(self, directory: Path, name: str, command: list[str], config: dict[str, Any]) -> None:
        self.directory = directory
        self.log = directory / f"{name}.log"
        self.command = command
        self.config = {**config, "log_level": 0}
        self.process: subprocess.Popen[bytes] | None = None

    def start(self, *arguments: str) -> None:
        with self.log.open("a") as log:
            self.process = subprocess.Popen([*self.command, *arguments], cwd=self.directory, stdout=log, stderr=log)

    def wait(self) -> None:
        self.admin = AdminClient({**self.config, "reconnect.backoff.max.ms": 200})

        def has_leaders() -> bool:
            topics = self.admin.list_topics(timeout=2).topics.values()
            return all(partition.leader >= 0 for topic in topics for partition in topic.partitions.values())

        until(f"the server of {self.log} responds", has_leaders)

    def kill(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()


def kafka(directory: Path) -> Server:
    make_certificates(directory)
    module = "org.apache.kafka.common.security"
    (directory / "kafka.properties").write_text(f"""
        process.roles=broker,controller
        node.id=1
        controller.quorum.voters=1@{CONTROLLER}
        controller.listener.names=CONTROLLER
        listeners=PLAINTEXT://{PLAINTEXT},SASL_SSL://{SASL_SSL},SSL://{SSL},CONTROLLER://{CONTROLLER}
        listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SASL_SSL:SASL_SSL,SSL:SSL,CONTROLLER:PLAINTEXT
        log.dirs=kafka
        log.retention.ms=-1
        log.cleaner.backoff.ms=200
        log.cleaner.dedupe.buffer.size=4000000
        auto.create.topics.enable=false
        broker.session.timeout.ms=2000
        broker.heartbeat.interval.ms=300
        group.initial.rebalance.delay.ms=0
        offsets.topic.replication.factor=1
        offsets.topic.num.partitions=3
        transaction.state.log.replication.factor=1
        transaction.state.log.min.isr=1
        transaction.state.log.num.partitions=1
        authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
        super.users=User:ANONYMOUS;User:mover;User:CN=client
        ssl.keystore.type=PEM
        ssl.keystore.location=broker.pem
        ssl.truststore.type=PEM
        ssl.truststore.location=ca.pem
        listener.name.ssl.ssl.client.auth=required
        sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512
        listener.name.sasl_ssl.plain.sasl.jaas.config={module}.plain.PlainLoginModule required user_mover="{PASSWORD}" user_reader="{PASSWORD}";
        listener.name.sasl_ssl.scram-sha-256.sasl.jaas.config={module}.scram.ScramLoginModule required;
        listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config={module}.scram.ScramLoginModule required;
    """)
    command = [*java(), "-XX:TieredStopAtLevel=1"]
    users = [f"--add-scram=SCRAM-SHA-{bits}=[name=mover,password={PASSWORD}]" for bits in (256, 512)]
    run(directory, *command, "kafka.tools.StorageTool", "format", "-t", "aW1wb3J0LWZyb20ta2Fma2", "-c", "kafka.properties", *users)
    return Server(directory, "kafka", [*command, "kafka.Kafka", "kafka.properties"], {"bootstrap.servers": PLAINTEXT})


def flotilla(directory: Path) -> Server:
    key = run(directory, BINARY, "key", "generate").strip()
    (directory / "admin.key").touch(0o600)
    (directory / "admin.key").write_text(key)
    settings = [f"listen.client={NODE}", "listen.peer=127.0.0.1:31401", "listen.http=127.0.0.1:31402", "listen.text=127.0.0.1:31403",
                f"listen.kafka={NODE_KAFKA}", "auth.enabled=on", "auth.kafka_acls=on", "auth.bootstrap_key_file=admin.key",
                "storage.journal_file_bytes=16777216"]
    command = [BINARY, "server", "--node-id=1", "--data-dir=flotilla", *(f"--set={setting}" for setting in settings)]
    config = {"bootstrap.servers": NODE_KAFKA, "security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN", "sasl.username": "admin",
              "sasl.password": key}
    return Server(directory, "flotilla", command, config)


def make_certificates(directory: Path) -> None:
    """Each of broker.pem and client.pem has a key and its certificate."""
    new = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "2"]
    run(directory, *new, "-keyout", "ca.key", "-out", "ca.pem", "-subj", "/CN=authority")
    for name in ("broker", "client"):
        both = run(directory, *new, "-keyout", "-", "-subj", f"/CN={name}", "-CA", "ca.pem", "-CAkey", "ca.key",
                   "-addext", "basicConstraints=CA:FALSE", "-addext", "subjectAltName=IP:127.0.0.1")
        (directory / f"{name}.pem").write_text(both)


def run(directory: Path, *command: str) -> str:
    done = subprocess.run(command, cwd=directory, capture_output=True, text=True, timeout=TIMEOUT_SECONDS, check=False)
    if done.returncode:
        raise AssertionError(f"{command[0]} failed: {done.stdout}{done.stderr}")
    return done.stdout
