"""Real nodes with authentication, and with a directory as their archive."""

import secrets
import threading
import time
from pathlib import Path

from tests.deployment import Deployment, Options

from .client import Client, Refused
from .waiting import wait_until


class Cluster:
    """Clients use the first node."""

    def __init__(self, binary: Path, directory: Path, size: int) -> None:
        self.archive = directory / "archive"
        self.archive.mkdir(parents=True)
        settings = {
            "cluster.name": f"crossings-{secrets.token_hex(4)}",
            "archive.url": self.archive,
            "archive.interval_ms": 1000,
            "broker.retention_check_ms": 500,
            "outbound.allowed_networks": "127.0.0.0/8",
        }
        self.deployment = Deployment(binary, Options(nodes=size, auth=True, settings=settings), directory)
        self.nodes = self.deployment.nodes
        self.admin = Client("bootstrap", self.deployment.admin.key(), self.nodes[0].ports["http"])
        self._teams: dict[str, Client] = {}
        self._teams_lock = threading.Lock()

    def start(self) -> None:
        self.deployment.start(*self.nodes)
        wait_until("the cluster is ready", self._is_ready)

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
        return self.deployment.admin.run(*arguments).strip()

    def _is_ready(self) -> bool:
        try:
            self.admin.get("/v1/topics")
            self.admin.get("/v1/transactions")
        except (OSError, Refused):
            return False
        return True
