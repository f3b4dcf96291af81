"""A certificate authority, and a certificate for each node."""

from collections.abc import Iterable
from pathlib import Path

from .host import Host


class Certificates:
    """All files are in PEM format. A node's certificate is valid for all hosts, as a server and as a client."""

    def __init__(self, directory: Path, days: int) -> None:
        self.directory = directory
        self.days = days
        self.ca_file = directory / "ca.pem"

    def create(self, binary: Path, host: Host, node_count: int, addresses: Iterable[str]) -> None:
        """Keeps the files that exist."""
        hosts = [f"--host={address}" for address in sorted(set(addresses))]
        host.run([binary, "cert", "dev", "--dir", self.directory, "--nodes", node_count, "--days", self.days, *hosts])

    def certificate_file(self, number: int) -> Path:
        return self.directory / f"node-{number}.pem"

    def key_file(self, number: int) -> Path:
        return self.directory / f"node-{number}-key.pem"
