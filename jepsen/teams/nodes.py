"""Three nodes with authentication, and a directory as their archive."""
from pathlib import Path

from tests.deployment import Caller, Deployment, Node, NodeError, Options

from .history import ADMINISTRATOR

NODES = (1, 2, 3)
SETTINGS = {
    "kafka.create_topics": "off", "outbound.allowed_networks": "127.0.0.0/8",
    # Several runs can share a few processors.
    "raft.heartbeat_ms": 600, "raft.election_min_ms": 2400, "raft.election_max_ms": 4000,
}


class Nodes:
    def __init__(self, binary: Path, directory: Path) -> None:
        self.archive = directory / "archive"
        self.archive.mkdir()
        options = Options(nodes=len(NODES), auth=True, settings={**SETTINGS, "archive.url": self.archive.as_uri()})
        self.deployment = Deployment(binary, options, directory)
        self.http = [node.address("http") for node in self.deployment.nodes]
        self.kafka = [node.address("kafka") for node in self.deployment.nodes]
        self.registry = [node.address("registry") for node in self.deployment.nodes]

    def node(self, number: int) -> Node:
        return self.deployment.nodes[number - 1]

    def caller(self, name: str) -> Caller:
        return self.deployment.admin if name == ADMINISTRATOR else self.deployment.caller(name)

    def start(self, *numbers: int) -> None:
        self.deployment.start(*map(self.node, numbers))

    def kill(self, *numbers: int) -> None:
        self.deployment.kill(*map(self.node, numbers))

    def wipe(self, *numbers: int) -> None:
        for number in numbers:
            self.node(number).wipe()

    def recover_from(self, survivor: int) -> None:
        self.deployment.admin.run("recover", *self.node(survivor).arguments(), "--survivors", survivor, "--yes")

    def command(self, caller: str, *arguments: object) -> str:
        return self.caller(caller).run(*arguments, "--output", "json", "--timeout", "90s", timeout=180)

    def close(self) -> list[str]:
        """Returns panics and crashes as violations."""
        try:
            self.deployment.close()
        except NodeError as error:
            return [f"node failure: {failure}" for failure in error.failures]
        return []
