"""Three nodes with authentication, and a directory as their archive."""
import contextlib
import random
import shutil
import socket
import subprocess
from pathlib import Path

from benches.comparison.processes import ENVIRONMENT, RunError, run, wait_until

from .client import is_ready
from .history import ADMINISTRATOR

NODES = (1, 2, 3)
# Below the ephemeral ports, so that no connection takes the port of a node that is down.
PORTS = range(10_000, 30_000)


class Nodes:
    def __init__(self, binary: Path, directory: Path) -> None:
        self.binary = binary
        self.directory = directory
        self.archive = directory / "archive"
        self.archive.mkdir()
        self.processes: dict[int, subprocess.Popen[bytes]] = {}
        free = [f"127.0.0.1:{port}" for port in free_ports(6 * len(NODES))]
        self.grpc, self.peers, self.http, self.text, self.kafka, self.registry = (free[kind::6] for kind in range(6))
        self.save_key(ADMINISTRATOR, run(binary, "key", "generate"))

    def save_key(self, caller: str, key: str) -> None:
        self.key_file(caller).touch(0o600)
        self.key_file(caller).write_text(key.strip())

    def key_file(self, caller: str) -> Path:
        return self.directory / f"{caller}.key"

    def settings(self, node: int) -> list[str]:
        at = node - 1
        settings = {
            "node.id": node, "node.data_dir": self.directory / f"node-{node}",
            "cluster.nodes": ",".join(f"{one}={peer}" for one, peer in zip(NODES, self.peers, strict=True)),
            "listen.client": self.grpc[at], "listen.peer": self.peers[at], "listen.http": self.http[at], "listen.text": self.text[at],
            "listen.kafka": self.kafka[at], "listen.registry": self.registry[at], "listen.connect": "off", "kafka.create_topics": "off",
            "auth.enabled": "on", "auth.bootstrap_key_file": self.key_file(ADMINISTRATOR),
            "archive.url": self.archive.as_uri(), "outbound.allowed_networks": "127.0.0.0/8",
            # Several runs can share a few processors.
            "raft.heartbeat_ms": 600, "raft.election_min_ms": 2400, "raft.election_max_ms": 4000,
        }
        return [word for key, value in settings.items() for word in ("--set", f"{key}={value}")]

    def start(self, *nodes: int) -> None:
        for node in nodes:
            with (self.directory / f"node-{node}.log").open("ab") as log:
                self.processes[node] = subprocess.Popen([str(self.binary), "server", *self.settings(node)], stdin=subprocess.DEVNULL,
                                                        stdout=log, stderr=log, env=ENVIRONMENT)
        wait_until(f"the nodes {nodes} are ready", self.are_ready, 0.5)

    def are_ready(self) -> bool:
        if crashes := self.crashes():
            raise RunError(crashes[0])
        return all(is_ready(self.http[node - 1]) for node in self.processes)

    def kill(self, *nodes: int) -> None:
        killed = [self.processes.pop(node) for node in nodes if node in self.processes]
        for process in killed:
            process.kill()
        for process in killed:
            process.wait()

    def wipe(self, *nodes: int) -> None:
        for node in nodes:
            shutil.rmtree(self.directory / f"node-{node}")

    def command(self, caller: str, *arguments: object) -> str:
        addresses = ",".join(self.grpc[node - 1] for node in self.processes)
        options = ["--bootstrap", addresses, "--token-file", self.key_file(caller), "--output", "json", "--timeout", "90s"]
        return run(self.binary, *arguments, *options)

    def crashes(self) -> list[str]:
        return [f"crash: node {node} has ended with {one.returncode}" for node, one in self.processes.items() if one.poll() is not None]

    def panics(self) -> list[str]:
        logs = "".join(log.read_text(errors="replace") for log in self.directory.glob("node-*.log"))
        return [f"panic: {line}" for line in logs.splitlines() if "panicked" in line]


def free_ports(count: int) -> list[int]:
    ports: set[int] = set()
    while len(ports) < count:
        port = random.choice(PORTS)
        with contextlib.suppress(OSError), socket.create_server(("127.0.0.1", port)):
            ports.add(port)
    return list(ports)
