"""The files of `flotilla cluster prepare`, installed for each node as on its own machine."""

import os
import shutil
import tomllib
from collections.abc import Sequence
from pathlib import Path

from .certificates import Certificates
from .host import Host

# The default of cluster.name, which the other deployments have.
CLUSTER = "flotilla"


def can_prepare(binary: Path, host: Host) -> bool:
    """Releases up to 0.3.0 lack the command."""
    return "\n  prepare " in host.run([binary, "cluster", "--help"])


class PreparedFiles(Certificates):
    """A node's certificate is valid for its own host, and for that of the clients, where a load balancer can run."""

    def __init__(self, directory: Path, days: int, binary: Path, clients: Host, hosts: Sequence[Host]) -> None:
        super().__init__(directory, days)
        self.admin_key_file = directory / "admin.key"
        self._binary = binary
        self._clients = clients
        self._hosts = dict(enumerate(hosts, 1))

    def prepare(self, secrets_key_file: Path) -> None:
        # An earlier deployment may have kept its directory.
        if self.directory.exists():
            shutil.rmtree(self.directory)
        machines = [f"{host.address}=zone-{number}" for number, host in self._hosts.items()]
        self._run_prepare(*machines, "--alias", self._clients.address, "--secrets-key-file", secrets_key_file)
        for number in self._hosts:
            self.install(number)

    def renew(self, *options: object) -> None:
        """A node gets its new files with `install`."""
        self._run_prepare("--renew", *options)

    def install(self, number: int, *more: str) -> None:
        options = ["--to", self._installed(number), "--unix-group", os.getgid(), *more]
        self._hosts[number].run([self._binary, "cluster", "install", self.directory / f"node-{number}", *options])

    def settings(self, number: int) -> dict[str, object]:
        sections = tomllib.loads((self._installed(number) / "flotilla.toml").read_text())
        return {f"{section}.{name}": value for section, table in sections.items() for name, value in table.items()}

    def certificate_file(self, number: int) -> Path:
        return self._installed(number) / "node.pem"

    def key_file(self, number: int) -> Path:
        return self._installed(number) / "node-key.pem"

    def _installed(self, number: int) -> Path:
        return self.directory / f"installed-{number}"

    def _run_prepare(self, *arguments: object) -> None:
        self._clients.run([self._binary, "cluster", "prepare", CLUSTER, "--dir", self.directory, "--days", self.days, *arguments])
