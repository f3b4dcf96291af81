"""Real nodes with authentication, and with a directory as their archive."""

import os
import secrets
import subprocess
import threading
import time
from pathlib import Path

from .client import Client, Refused
from .ports import free_port
from .waiting import TIMEOUT_SECONDS, wait_until

ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith("FLOTILLA_")}


class CommandFailed(Exception):
    pass


class Node:
    def __init__(self, number: int, binary: Path, directory: Path) -> None:
        self.number = number
        self.binary = binary
        self.data = directory / f"node-{number}"
        self.ports = {name: free_port() for name in ("client", "peer", "http", "text", "kafka", "registry")}
        self.settings = {"node.id": str(number), "node.data_dir": str(self.data)}
        self.settings |= {f"listen.{name}": str(port) for name, port in self.ports.items()}
        self.process: subprocess.Popen[bytes] | None = None

    def arguments(self) -> list[str]:
        return [f"--set={name}={value}" for name, value in self.settings.items()]

    def start(self) -> None:
        with self.data.with_suffix(".log").open("a") as log:
            command = [str(self.binary), "server", *self.arguments()]
            self.process = subprocess.Popen(command, stdout=log, stderr=log, cwd=self.data.parent, env=ENVIRONMENT)

    def stop(self) -> None:
        if self.process:
            self.process.terminate()
            self.process.wait(TIMEOUT_SECONDS)

    def kill(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()


class Cluster:
    """Clients use the first node."""

    def __init__(self, binary: Path, directory: Path, size: int) -> None:
        self.binary = binary
        self.directory = directory
        self.archive = directory / "archive"
        self.archive.mkdir(parents=True)
        self.nodes = [Node(number, binary, directory) for number in range(1, size + 1)]
        self.key_file = directory / "bootstrap.key"
        self.key_file.touch(mode=0o600)
        self.key_file.write_text(self.run("key", "generate"))
        self.admin = Client("bootstrap", self.key_file.read_text(), self.nodes[0].ports["http"])
        self._teams: dict[str, Client] = {}
        self._teams_lock = threading.Lock()

        members = (f"{node.number}=127.0.0.1:{node.ports['peer']}/127.0.0.1:{node.ports['client']}" for node in self.nodes)
        shared_settings = {
            "cluster.name": f"crossings-{secrets.token_hex(4)}",
            "cluster.nodes": ",".join(members),
            "auth.enabled": "on",
            "auth.bootstrap_key_file": str(self.key_file),
            "archive.url": str(self.archive),
            "archive.interval_ms": "1000",
            "broker.retention_check_ms": "500",
            "outbound.allowed_networks": "127.0.0.0/8",
        }
        for node in self.nodes:
            node.settings |= shared_settings

    def start(self) -> None:
        for node in self.nodes:
            node.start()
        wait_until("the cluster is ready", self._is_ready)

    def kill(self) -> None:
        for node in self.nodes:
            node.kill()

    def team(self, name: str) -> Client:
        """Creates the key of the team at its first use."""
        with self._teams_lock:
            if name not in self._teams:
                self._teams[name] = self.create_key(name)
            return self._teams[name]

    def create_key(self, name: str) -> Client:
        return Client(name, self.run("key", "create", name), self.admin.port)

    def grant(self, *rules: str) -> None:
        self.admin.patch("/v1/access/rules", {"grant": rules})

    def revoke(self, *rules: str) -> None:
        self.admin.patch("/v1/access/rules", {"revoke": rules})

    def wait_for_recovery_point(self) -> None:
        now_ms = time.time() * 1000

        def is_archived() -> bool:
            status = self.admin.get("/v1/archive")
            return bool(status["state"] == "current" and status["last_point_at_ms"] > now_ms)

        wait_until("the archive has a new recovery point", is_archived)

    def run(self, *arguments: str) -> str:
        """Runs a command as the administrator, and returns its output."""
        connection = {"FLOTILLA_BOOTSTRAP": f"127.0.0.1:{self.nodes[0].ports['client']}", "FLOTILLA_TOKEN_FILE": str(self.key_file)}
        result = subprocess.run(
            [str(self.binary), *arguments],
            env=ENVIRONMENT | connection,
            cwd=self.directory,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=2 * TIMEOUT_SECONDS,
            check=False,
        )
        if result.returncode != 0:
            raise CommandFailed(f"flotilla {arguments[0]} exited with {result.returncode}: {result.stderr.strip()}")
        return result.stdout.strip()

    def _is_ready(self) -> bool:
        try:
            self.admin.get("/v1/topics")
            self.admin.get("/v1/transactions")
        except (OSError, Refused):
            return False
        return True
