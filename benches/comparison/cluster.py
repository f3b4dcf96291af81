"""The nodes of Flotilla on loopback, and their resource usage."""
import shutil
import signal
import time
from collections.abc import Callable
from pathlib import Path
from typing import Self

from tests.deployment import Deployment, NodeError, Options

from . import machine
from .processes import wait_until

NODE_COUNT = 3


class Cluster:
    """Starts its nodes when it is entered. At the exit, they are killed and their data is deleted. A panic of a node is an error."""

    def __init__(self, directory: Path, binary: Path, options: Options) -> None:
        self.directory = directory
        self.binary = binary
        self.deployment = Deployment(binary, options, directory)
        # Both are in the order of the nodes.
        self.addresses = self.deployment.admin.addresses("client")
        self.kafka_addresses = self.deployment.admin.addresses("kafka")
        self.ready_at = 0.0

    def __enter__(self) -> Self:
        try:
            self.start()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        try:
            self.deployment.close()
        finally:
            shutil.rmtree(self.directory)

    def start(self) -> None:
        """Starts the nodes that are down, and waits until the cluster is ready."""
        self.deployment.start()
        self.ready_at = time.monotonic()

    def restart_killed(self) -> None:
        """For a client that kills a node itself."""
        for node in self.deployment.nodes:
            if node.process and node.process.popen.poll() == -signal.SIGKILL:
                node.wait_for_exit()
        self.start()

    def kill(self) -> None:
        self.deployment.kill()

    def pids(self) -> list[int]:
        """Fails if a node has exited."""
        if exits := [description for node in self.deployment.nodes for description in node.exits()]:
            raise NodeError(exits)
        return [node.process.pid for node in self.deployment.nodes if node.process]

    def wait_until(self, what: str, condition: Callable[[], bool], interval: float = 0.1) -> None:
        wait_until(what, lambda: bool(self.pids()) and condition(), interval)

    def cpu_seconds(self) -> float:
        return sum(map(machine.cpu_seconds, self.pids()))

    def memory_mb(self) -> float:
        """Of the largest node."""
        return max(map(machine.memory_mb, self.pids()))
