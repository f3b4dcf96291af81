"""The server processes of one system."""
import abc
import contextlib
import itertools
import re
import shutil
import subprocess
import time
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Self

from . import machine
from .processes import ENVIRONMENT, RunError, run, wait_until

NODE_COUNT = 3
TOPIC_NUMBERS = itertools.count(1)


class Cluster(abc.ABC):
    """Starts its nodes when it is entered. At the exit, they are killed and their data is deleted."""

    # The name and version of the system.
    label: str
    # For the system's own clients.
    addresses: str

    def __init__(self, directory: Path, commands: Sequence[Sequence[object]]) -> None:
        self.directory = directory
        self.commands = commands
        self.nodes: dict[int, subprocess.Popen[bytes]] = {}
        self.ready_at = 0.0

    def __enter__(self) -> Self:
        try:
            self.start()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.kill()
        shutil.rmtree(self.directory)

    def start(self) -> None:
        """Starts the nodes that do not run, and waits until the cluster is ready."""
        for at, command in enumerate(self.commands):
            if at not in self.nodes or self.nodes[at].poll() is not None:
                with self.log(at).open("ab") as log:
                    self.nodes[at] = subprocess.Popen([str(word) for word in command], cwd=self.directory, env=ENVIRONMENT,
                                                      stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        self.wait_until_ready()
        self.ready_at = time.monotonic()

    def kill(self) -> None:
        for node in self.nodes.values():
            node.kill()
            node.wait()

    def kill_node(self, at: int) -> None:
        node = self.nodes.pop(at)
        node.kill()
        node.wait()

    def log(self, at: int) -> Path:
        return self.directory / f"node-{at + 1}.log"

    def pids(self) -> list[int]:
        """Fails if a node has ended."""
        for at, node in self.nodes.items():
            if node.poll() is not None:
                log = self.log(at).read_text(errors="replace")[-1500:]
                raise RunError(f"node {at + 1} of {self.label} ended with {node.returncode}: {log}")
        return [node.pid for node in self.nodes.values()]

    def wait_until(self, what: str, condition: Callable[[], bool], interval: float = 0.1) -> None:
        wait_until(what, lambda: bool(self.pids()) and condition(), interval)

    def cpu_seconds(self) -> float:
        return sum(map(machine.cpu_seconds, self.pids()))

    def memory_mb(self) -> float:
        """Of the largest node."""
        return max(map(machine.memory_mb, self.pids()))

    @contextlib.contextmanager
    def topic(self, partitions: int, *, flushes: bool = False) -> Iterator[str]:
        """A new topic on all nodes. `flushes` makes Kafka sync each write."""
        name = f"run{next(TOPIC_NUMBERS)}"
        self.create_topic(name, partitions, flushes=flushes)
        # A load that has one topic for all its runs is closed after the last one, or when Ctrl-C has ended the nodes.
        try:
            yield name
        except GeneratorExit:
            with contextlib.suppress(RunError):
                self.delete_topic(name)
            raise
        self.delete_topic(name)

    @abc.abstractmethod
    def wait_until_ready(self) -> None: ...

    @abc.abstractmethod
    def create_topic(self, name: str, partitions: int, *, flushes: bool) -> None: ...

    @abc.abstractmethod
    def delete_topic(self, name: str) -> None: ...


class KafkaProtocolCluster(Cluster):
    """A cluster that Kafka's clients can use."""

    kafka_addresses: str

    def kcat(self, *arguments: object) -> str:
        return run("kcat", "-b", self.kafka_addresses, *arguments)

    def record_count(self, topic: str, partitions: int) -> int | None:
        """The sum of the high watermarks, or None while a partition does not respond."""
        try:
            listed = self.kcat("-Q", *(f"-t{topic}:{partition}:-1" for partition in range(partitions)))
        except RunError:
            return None
        # kcat prints an error of a partition after its offset.
        offsets = re.findall(r"offset (\d+)$", listed, re.MULTILINE)
        return sum(map(int, offsets)) if len(offsets) == partitions else None

    def wait_for_leaders(self, topic: str, partitions: int) -> None:
        self.wait_until(f"all partitions of {topic} respond", lambda: self.record_count(topic, partitions) is not None, 0.02)

    def check_count(self, topic: str, partitions: int, expected: int) -> None:
        if (found := self.record_count(topic, partitions)) != expected:
            raise RunError(f"{self.label} has {found} records in {topic} instead of {expected}")
