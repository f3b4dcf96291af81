"""Nodes of Flotilla with an archive."""
import contextlib
import http.client
import json
import re
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from benches.comparison.cluster import NODE_COUNT
from benches.comparison.flotilla import Flotilla
from benches.comparison.processes import RunError, run
from benches.comparison.session import Session

from .seaweed import Store, seaweed


class ArchivedCluster(Flotilla):
    def __init__(self, directory: Path, binary: Path, store: Store, *settings: str) -> None:
        # A client that creates a topic in an empty cluster would prevent the restore.
        settings = (f"archive.url={store.url}", f"archive.credentials={store.credentials}", "kafka.create_topics=off", *settings)
        super().__init__(directory, binary, settings=settings)
        self.store = store

    def call(self, *arguments: object) -> Any:
        return json.loads(run(*self.command(*arguments)))

    def create_tiered_topic(self, name: str, partitions: int, local_ms: int) -> None:
        run(*self.command("topic", "create", name, "--partitions", partitions, "--config", f"local_retention_ms={local_ms}"))

    def start_spare(self) -> int:
        """Starts one more node, and returns its ID."""
        node = self.deployment.add_node()
        self.start()
        return node.number

    def lose_disks(self) -> float:
        """Kills all nodes at once, and deletes their data. Returns the time of the kill. The next start has only the initial nodes."""
        killed_at = time.time()
        self.kill()
        for node in self.deployment.nodes:
            node.wipe()
        self.deployment.check()
        del self.deployment.nodes[NODE_COUNT:]
        return killed_at

    def restore(self, store: Store, *options: object) -> None:
        run(*self.command("restore", "--from", store.url, "--credentials", store.credentials, *options))

    def archived_partitions(self, topic: str) -> list[dict[str, int]]:
        return list(json.loads(get(self.deployment.nodes[0].address("http"), f"/v1/archive?topic={topic}"))["partitions"])

    def wait_until_archived(self, topic: str, count: int) -> None:
        self.wait_until(f"the archive has {count} records of {topic}", lambda: self.offset_sum(topic, "end_offset") == count, 0.5)

    def wait_until_offloaded(self, topic: str, count: int) -> None:
        self.wait_until(f"{count} records of {topic} are offloaded", lambda: self.offset_sum(topic, "local_start_offset") == count, 0.5)

    def offset_sum(self, topic: str, field: str) -> int | None:
        """None while the archive lacks the topic."""
        partitions = self.archived_partitions(topic)
        return sum(partition[field] for partition in partitions) if partitions else None

    def metric(self, name: str) -> float:
        """The sum over all nodes and labels."""
        pages = "".join(get(node.address("http"), "/metrics") for node in self.deployment.nodes)
        if not (values := re.findall(rf"^{name}(?:{{.*}})? (\S+)$", pages, re.MULTILINE)):
            raise RunError(f"no node has the metric {name}")
        return sum(map(float, values))


@contextlib.contextmanager
def archived_cluster(session: Session, *settings: str) -> Iterator[ArchivedCluster]:
    """New nodes with a new store."""
    directory = session.new_directory()
    with seaweed(directory / "store") as store, ArchivedCluster(directory / "nodes", session.options.binary, store, *settings) as cluster:
        yield cluster


def get(address: str, path: str) -> str:
    with contextlib.closing(http.client.HTTPConnection(address, timeout=60)) as connection:
        connection.request("GET", path)
        response = connection.getresponse()
        body = response.read().decode()
    if response.status != http.HTTPStatus.OK:
        raise RunError(f"GET {path} returned {response.status}: {body[:500]}")
    return body
