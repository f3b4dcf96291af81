"""Three brokers of Kafka, on the host of the clients."""
from typing import Any

from tests.deployment import (
    TEAM,
    Deployment,
    DeploymentError,
    Process,
    write_properties,
)
from tests.deployment.caller import LOGIN_MODULES

from .java import LATE_OPTIMISATION, QUICK_START, java
from .librdkafka import TIMEOUT_SECONDS, Config, admin, client, results

BROKERS = (1, 2, 3)
BASE_PORTS = {"SASL_SSL": 19090, "PLAINTEXT": 19190, "CONTROLLER": 19290}
MECHANISM = "SCRAM-SHA-512"
PASSWORD = "test-password"


class Source:
    """The import and the Java applications use SASL and TLS. Replication and the test's own clients save that work."""

    def __init__(self, deployment: Deployment, version: str) -> None:
        self.deployment = deployment
        self.processes: dict[int, Process] = {}
        self._java = java(version)
        self.librdkafka: Config = {"bootstrap.servers": self._addresses("PLAINTEXT"), "log_level": 0, "reconnect.backoff.max.ms": 1000}
        truststore = deployment.directory / "truststore.p12"
        deployment.clients.run(["keytool", "-importcert", "-noprompt", "-file", deployment.certificates.ca_file,
                                "-keystore", truststore, "-storepass", PASSWORD])
        self.java = {
            "bootstrap.servers": self._addresses("SASL_SSL"),
            "security.protocol": "SASL_SSL",
            "sasl.mechanism": MECHANISM,
            "sasl.jaas.config": f'{LOGIN_MODULES[MECHANISM]} required username="{TEAM}" password="{PASSWORD}";',
            "ssl.truststore.location": str(truststore),
            "ssl.truststore.password": PASSWORD,
        }
        for number in BROKERS:
            self._format(number)
        for number in BROKERS:
            self.start(number)
        self.admin = admin.AdminClient(self.librdkafka)
        self.wait_until_in_sync()

    def start(self, number: int) -> None:
        log = self.deployment.directory / f"broker-{number}.log"
        command = [*self._java, *LATE_OPTIMISATION, "kafka.Kafka", log.with_suffix(".properties")]
        self.processes[number] = self.deployment.clients.start(command, log)

    def kill(self, number: int) -> None:
        self.processes.pop(number).kill()

    def create(self, topic: str, partitions: int, replicas: int = 3, config: Config | None = None) -> None:
        results(self.admin.create_topics([admin.NewTopic(topic, partitions, replicas, config=config or {})]))

    def wait_until_in_sync(self) -> None:
        self.deployment.wait_until("exactly the running brokers are in sync", self._is_in_sync, timeout=300, interval=0.5)

    def topics(self) -> dict[str, Any]:
        return dict(self.admin.list_topics(timeout=TIMEOUT_SECONDS).topics)

    def has_no_open_transaction(self) -> bool:
        topics = self.topics().items()
        latest = {client.TopicPartition(name, index): admin.OffsetSpec.latest() for name, topic in topics for index in topic.partitions}
        levels = (client.IsolationLevel.READ_COMMITTED, client.IsolationLevel.READ_UNCOMMITTED)
        stable, written = (sum(end.offset for end in results(self.admin.list_offsets(latest, isolation_level=level))) for level in levels)
        return bool(stable == written)

    def _is_in_sync(self) -> bool:
        for number, process in self.processes.items():
            if not process.is_running():
                raise DeploymentError(f"broker {number} has exited:\n{process.log_tail()}")
        try:
            metadata = self.admin.list_topics(timeout=5)
        except client.KafkaException:
            return False
        running = set(self.processes)
        partitions = [partition for topic in metadata.topics.values() for partition in topic.partitions.values()]
        return set(metadata.brokers) == running and all(set(partition.isrs) == running & set(partition.replicas) for partition in partitions)

    def _address(self, listener: str, number: int) -> str:
        return f"{self.deployment.clients.address}:{BASE_PORTS[listener] + number}"

    def _addresses(self, listener: str) -> str:
        return ",".join(self._address(listener, number) for number in BROKERS)

    def _format(self, number: int) -> None:
        data = self.deployment.directory / f"broker-{number}"
        certificates = self.deployment.certificates
        keystore = data.with_suffix(".pem")
        keystore.write_text(certificates.key_file(number).read_text() + certificates.certificate_file(number).read_text())
        file = write_properties(data.with_suffix(".properties"), {
            "process.roles": "broker,controller",
            "node.id": str(number),
            "controller.quorum.voters": ",".join(f"{voter}@{self._address('CONTROLLER', voter)}" for voter in BROKERS),
            "controller.quorum.fetch.timeout.ms": "6000",
            "controller.listener.names": "CONTROLLER",
            "listeners": ",".join(f"{listener}://{self._address(listener, number)}" for listener in BASE_PORTS),
            "listener.security.protocol.map": "SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT",
            "socket.send.buffer.bytes": "-1",
            "socket.receive.buffer.bytes": "-1",
            "replica.socket.receive.buffer.bytes": "-1",
            "log.dirs": str(data),
            "log.cleaner.backoff.ms": "10000",
            "log.index.size.max.bytes": "1000000",
            "replica.fetch.wait.max.ms": "2000",
            "metadata.max.idle.interval.ms": "0",
            "num.io.threads": "3",
            "num.network.threads": "2",
            "log.cleaner.dedupe.buffer.size": "4000000",
            "auto.create.topics.enable": "false",
            "default.replication.factor": "3",
            "group.initial.rebalance.delay.ms": "0",
            "offsets.topic.num.partitions": "6",
            "transaction.state.log.num.partitions": "3",
            "ssl.keystore.type": "PEM",
            "ssl.keystore.location": str(keystore),
            "sasl.enabled.mechanisms": MECHANISM,
            f"listener.name.sasl_ssl.{MECHANISM.lower()}.sasl.jaas.config": f"{LOGIN_MODULES[MECHANISM]} required;",
        })
        self.deployment.clients.run([*self._java, QUICK_START, "kafka.tools.StorageTool", "format", "-t", "bW92aW5nLWZyb20ta2Fmaw", "-c", file,
                                     f"--add-scram={MECHANISM}=[name={TEAM},password={PASSWORD}]"])
