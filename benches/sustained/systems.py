"""New nodes of Flotilla or Kafka for one run. Both get the same hosts, certificates, client settings and retention."""
import abc
import dataclasses
import enum
import re
import secrets
from pathlib import Path

from tests.deployment import (
    REFERENCE,
    TEAM,
    CommandError,
    Deployment,
    Node,
    Options,
    Process,
    write_properties,
)

from ..comparison import tools
from ..comparison.cluster import NODE_COUNT
from ..comparison.processes import RunError
from .clients import TOPIC, Load
from .method import JOURNAL_BYTES

RETENTION_CHECK_MS = 2_000
INSTALLED_CHECKPOINTS = re.compile(r'^flotilla_raft_snapshots_installed_total{kind="partition"} [1-9]', re.MULTILINE)
KAFKA_CLUSTER_ID = "ZmxvdGlsbGEtYmVuY2hlcw"


class Placement(enum.Enum):
    LOOPBACK = enum.auto()
    REFERENCE = enum.auto()

    def options(self) -> Options:
        options = REFERENCE if self is Placement.REFERENCE else Options(nodes=NODE_COUNT)
        return dataclasses.replace(options, settings={"broker.retention_check_ms": RETENTION_CHECK_MS})


class System(abc.ABC):
    """Its nodes end with the deployment."""

    def __init__(self, deployment: Deployment) -> None:
        self.deployment = deployment
        self.directory = deployment.directory
        # The settings of the team's clients.
        self.properties = deployment.directory / "client.properties"

    @abc.abstractmethod
    def start(self) -> None: ...

    @abc.abstractmethod
    def processes(self) -> list[Process]: ...

    @abc.abstractmethod
    def is_journal_full(self) -> bool: ...

    def prepare(self, load: Load) -> None:
        self.start()
        write_properties(self.properties, self.deployment.team.java())
        retention = load.retention_bytes // load.partitions
        # Kafka deletes whole segments, which have 1 GiB by default. Flotilla ignores their size. A load with a constant consumer fits
        # on the disk anyway, and rolling small segments would add to Kafka's latency.
        segments = [] if load.rate and not load.pause_seconds else ["--config", f"segment.bytes={retention // 2}"]
        self.tool("TopicCommand", "--create", "--partitions", load.partitions, "--replication-factor", NODE_COUNT,
                  "--config", f"retention.bytes={retention}", *segments)

    def check_replicas(self) -> None:
        """A system that leaves its third replica behind has done less work."""
        if lagging := self.tool("TopicCommand", "--describe", "--under-replicated-partitions").strip():
            raise RunError(f"replicas have not kept up with the load:\n{lagging}")

    def pids(self) -> list[int]:
        """Fails if a node has ended."""
        for process in self.processes():
            if not process.is_running():
                raise RunError(f"the process of {process.log.name} has ended: {process.log_tail()}")
        return [process.pid for process in self.processes()]

    def appended_records(self) -> int:
        """Includes those that have expired."""
        return sum(int(line.rpartition(":")[2]) for line in self.tool("GetOffsetShell").split())

    def tool(self, name: str, *arguments: object) -> str:
        return self.deployment.clients.run([
            *short_java(), f"org.apache.kafka.tools.{name}", "--bootstrap-server", self.deployment.team.addresses("kafka"),
            "--command-config", self.properties, "--topic", TOPIC, *arguments])


class Flotilla(System):
    def start(self) -> None:
        self.deployment.start()
        self.deployment.set_up()
        if self.deployment.options.memory_bytes and not self.deployment.is_memory_limit_enforced():
            raise RunError("the reference deployment needs cgroups for its memory limit")

    def processes(self) -> list[Process]:
        return [node.process for node in self.deployment.nodes if node.process]

    def is_journal_full(self) -> bool:
        """Whether each node has written as much as its journal holds, and seals."""
        return all(metric(page, "flotilla_storage_journal_written_bytes_total") >= JOURNAL_BYTES
                   and metric(page, "flotilla_storage_sealed_written_bytes_total") > 0 for page in self.metric_pages())

    def check_replicas(self) -> None:
        super().check_replicas()
        if any(INSTALLED_CHECKPOINTS.search(page) for page in self.metric_pages()):
            raise RunError("a replica has skipped records that expired before it had them")

    def metric_pages(self) -> list[str]:
        return [self.deployment.admin.request("GET", "/metrics", node=node).body.decode() for node in self.deployment.nodes]


class Kafka(System):
    """Each node is a broker and a controller. It takes the host, ports and certificate of a node of Flotilla, which never starts."""

    def __init__(self, deployment: Deployment) -> None:
        super().__init__(deployment)
        self.brokers: list[Process] = []

    def start(self) -> None:
        users = []
        if key_file := self.deployment.team.key_file:
            key_file.write_text(secrets.token_hex(16))
            users = ["--add-scram", f"SCRAM-SHA-512=[name={TEAM},password={self.deployment.team.key()}]"]
        for node in self.deployment.nodes:
            file = write_properties(self.settings_file(node), self.settings(node))
            node.host.run([*short_java(), "kafka.tools.StorageTool", "format", "--cluster-id", KAFKA_CLUSTER_ID, "--config", file, *users])
        # They start together, because a broker exits if it finds no quorum for a minute.
        self.brokers = [self.start_broker(node) for node in self.deployment.nodes]
        self.deployment.wait_until("Kafka has all its brokers", self.has_all_brokers, timeout=300, interval=2)
        if key_file:
            self.administer("AclCommand", "--add", "--allow-principal", f"User:{TEAM}", "--operation", "All", "--topic", f"{TEAM}.",
                            "--group", f"{TEAM}.", "--resource-pattern-type", "prefixed")

    def start_broker(self, node: Node) -> Process:
        # The heap is its only memory limit. A cgroup would also limit the page cache, on which Kafka relies.
        return node.host.start([*tools.java(), f"{tools.LOG_LEVEL}=warn", "kafka.Kafka", self.settings_file(node)], node.log)

    def settings_file(self, node: Node) -> Path:
        return self.directory / f"node-{node.number}.properties"

    def processes(self) -> list[Process]:
        return self.brokers

    def is_journal_full(self) -> bool:
        return True

    def settings(self, node: Node) -> dict[str, str]:
        is_secure = self.deployment.options.tls
        protocols = "CLIENT:SASL_SSL,BROKER:SSL,CONTROLLER:SSL" if is_secure else "CLIENT:PLAINTEXT,BROKER:PLAINTEXT,CONTROLLER:PLAINTEXT"
        settings = {
            "process.roles": "broker,controller",
            "node.id": str(node.number),
            "listeners": f"CLIENT://{node.address('kafka')},BROKER://{node.address('client')},CONTROLLER://{node.address('peer')}",
            "listener.security.protocol.map": protocols,
            "inter.broker.listener.name": "BROKER",
            "controller.listener.names": "CONTROLLER",
            "controller.quorum.voters": ",".join(f"{voter.number}@{voter.address('peer')}" for voter in self.deployment.nodes),
            "log.dirs": str(node.data),
            "min.insync.replicas": "2",
            "log.retention.check.interval.ms": str(RETENTION_CHECK_MS),
            # By default, expired files stay for a minute.
            "log.segment.delete.delay.ms": "500",
        }
        if self.deployment.options.zones:
            # The default buffers limit what a connection carries in a round trip. With -1, Linux chooses them, as for Flotilla.
            settings |= dict.fromkeys(("socket.send.buffer.bytes", "socket.receive.buffer.bytes", "replica.socket.receive.buffer.bytes"), "-1")
        if is_secure:
            settings |= self.tls_settings(node) | {
                "ssl.client.auth": "required",
                "ssl.principal.mapping.rules": "RULE:^.*$/node/",
                "super.users": "User:node",
                "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
                "listener.name.client.sasl.enabled.mechanisms": "SCRAM-SHA-512",
                "listener.name.client.scram-sha-512.sasl.jaas.config": "org.apache.kafka.common.security.scram.ScramLoginModule required;",
            }
        return settings

    def tls_settings(self, node: Node) -> dict[str, str]:
        certificates = self.deployment.certificates
        keystore = self.directory / f"node-{node.number}-keystore.pem"
        if not keystore.exists():
            keystore.write_text(certificates.key_file(node.number).read_text() + certificates.certificate_file(node.number).read_text())
        return {"ssl.keystore.type": "PEM", "ssl.keystore.location": str(keystore),
                "ssl.truststore.type": "PEM", "ssl.truststore.location": str(certificates.ca_file)}

    def has_all_brokers(self) -> bool:
        self.pids()
        try:
            return self.administer("BrokerApiVersionsCommand").count("isFenced: false") == NODE_COUNT
        except CommandError:
            return False

    def administer(self, tool: str, *arguments: object) -> str:
        """Runs a tool with the rights of a node."""
        node = self.deployment.nodes[0]
        settings = {"security.protocol": "SSL", **self.tls_settings(node)} if self.deployment.options.tls else {}
        return self.deployment.clients.run([
            *short_java(), f"org.apache.kafka.tools.{tool}", "--bootstrap-server", node.address("client"),
            "--command-config", write_properties(self.directory / "admin.properties", settings), *arguments])


def short_java() -> list[str]:
    """Starts faster, for tools that are not measured."""
    return [*tools.java(), "-XX:TieredStopAtLevel=1"]


def metric(page: str, name: str) -> float:
    if not (found := re.search(rf"^{name}(?:{{.*}})? (\S+)$", page, re.MULTILINE)):
        raise RunError(f"a node does not report the metric {name}: {page[:200]}")
    return float(found[1])
