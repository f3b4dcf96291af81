"""Nodes of Apache Kafka, each a broker and a controller, and the JVM of its Java clients."""
import concurrent.futures
import contextlib
from collections.abc import Iterator
from pathlib import Path

from . import machine, tools
from .cluster import NODE_COUNT, KafkaProtocolCluster
from .processes import Client, RunError, run

CLUSTER_ID = "ZmxvdGlsbGEtYmVuY2hlcw"
SHARE_STATE_TOPIC = "__share_group_state"


class JavaClients:
    """One JVM with kafka/Loads.java for all runs and systems, so that it stays warm. It starts at its first use, or after a failure."""

    def __init__(self, stack: contextlib.ExitStack) -> None:
        self.stack = stack
        self.client: Client | None = None

    def lines(self, *command: object) -> Iterator[str]:
        if not self.client or self.client.process.poll() is not None:
            self.client = self.stack.enter_context(Client(*tools.java(), "Loads"))
        self.client.send(*command)
        try:
            yield from self.client.lines()
        except GeneratorExit:
            # The rest of this report would be taken for the next one.
            self.client.process.kill()
            self.client.process.wait()
            raise

    def run(self, *command: object) -> str:
        return "\n".join(self.lines(*command))


class Kafka(KafkaProtocolCluster):
    label = f"Kafka {tools.KAFKA_VERSION}"

    def __init__(self, directory: Path, clients: JavaClients) -> None:
        free = machine.free_addresses(2 * NODE_COUNT)
        brokers, controllers = free[::2], free[1::2]
        files = [directory / f"node-{at + 1}.properties" for at in range(NODE_COUNT)]
        for at, file in enumerate(files):
            # By default, the files of a deleted topic would be removed a minute later, during the run of another system.
            file.write_text(f"""process.roles=broker,controller
node.id={at + 1}
listeners=PLAINTEXT://{brokers[at]},CONTROLLER://{controllers[at]}
controller.listener.names=CONTROLLER
controller.quorum.voters={",".join(f"{voter + 1}@{address}" for voter, address in enumerate(controllers))}
log.dirs={directory}/node-{at + 1}
min.insync.replicas=2
log.segment.delete.delay.ms=500
""")
        storage_tool = [*tools.java(), "-XX:TieredStopAtLevel=1", "kafka.tools.StorageTool", "format", "--cluster-id", CLUSTER_ID]
        with concurrent.futures.ThreadPoolExecutor() as pool:
            list(pool.map(lambda file: run(*storage_tool, "--config", file), files))
        super().__init__(directory, [[*tools.java(), "kafka.Kafka", file] for file in files])
        self.clients = clients
        self.addresses = self.kafka_addresses = ",".join(brokers)

    def wait_until_ready(self) -> None:
        self.wait_until("Kafka has all its brokers", self.has_all_brokers, 0.5)

    def has_all_brokers(self) -> bool:
        try:
            return all(f"{NODE_COUNT} brokers" in run("kcat", "-b", broker, "-L") for broker in self.addresses.split(","))
        except RunError:
            return False

    def create_topic(self, name: str, partitions: int, *, flushes: bool) -> None:
        self.clients.run("create", self.addresses, name, partitions, *(["flush.messages", 1] if flushes else []))
        self.wait_for_leaders(name, partitions)

    def delete_topic(self, name: str) -> None:
        self.clients.run("delete", self.addresses, name)

    @contextlib.contextmanager
    def flushed_queue(self, topic: str) -> Iterator[None]:
        """Kafka stores acknowledgements in the state topic, which exists after the first use of a share group."""
        for name in (topic, SHARE_STATE_TOPIC):
            self.clients.run("configure", self.addresses, name, "flush.messages", 1)
        try:
            yield
        finally:
            # Ctrl-C ends the nodes too.
            if all(node.poll() is None for node in self.nodes.values()):
                self.clients.run("configure", self.addresses, SHARE_STATE_TOPIC, "flush.messages")
