"""Three zones with an S3 store, in which primaries and their standbys are started."""
import contextlib
import dataclasses
import http.client
import json
import shutil
import subprocess
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from benches.archive import bucket
from benches.archive.seaweed import Store, seaweed
from tests.deployment import REFERENCE, Deployment, DeploymentError

from .balancer import Balancer, balancer

PRIMARY, STANDBY = "primary", "standby"
# Each side reaches the store through a port of its own, so that it can be refused alone.
STORE_PORTS = {PRIMARY: 9001, STANDBY: 9002}
COMMAND_SECONDS_MAX = 600


@dataclass(frozen=True)
class Cluster:
    side: str
    deployment: Deployment

    def start_command(self, *arguments: object) -> subprocess.Popen[str]:
        """As an administrator. Its notes follow its output."""
        admin = self.deployment.admin
        return admin.host.popen(admin.command(*arguments), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)

    def attempt(self, *arguments: object) -> tuple[int, str]:
        command = self.start_command(*arguments)
        printed = command.communicate(timeout=COMMAND_SECONDS_MAX)[0]
        return command.returncode, printed

    def call(self, *arguments: object) -> Any:
        return json.loads(self.deployment.admin.run(*arguments, "--output=json", timeout=COMMAND_SECONDS_MAX))

    def archive(self) -> dict[str, Any]:
        """Empty while no node responds."""
        with contextlib.suppress(OSError, http.client.HTTPException, DeploymentError):
            return dict(self.deployment.admin.request("GET", "/v1/archive", timeout=5).json())
        return {}

    def wait_until_current(self, timeout: float = 120) -> None:
        self.deployment.wait_until(f"the {self.side} is current", lambda: self.archive().get("state") == "current", timeout=timeout, interval=0.2)

    def wait_for_point_after(self, time_ms: float, timeout: float = 120) -> None:
        def has_point() -> bool:
            return bool((self.archive().get("last_point_at_ms") or 0) > time_ms)

        self.deployment.wait_until(f"the {self.side} knows a new point", has_point, timeout=timeout, interval=0.2)


@dataclass(frozen=True)
class Site:
    """Its thread is on the host of the clients, and so are the threads that it starts."""

    hosts: Deployment
    store: Store
    gateway: Balancer

    @contextlib.contextmanager
    def cluster(self, side: str, name: str, settings: Mapping[str, object] | None = None, directory: str = "") -> Iterator[Cluster]:
        """A cluster whose nodes have not started. `name` is that of its archive."""
        endpoint = f"http://{self.hosts.clients.address}:{STORE_PORTS[side]}"
        archive = {
            "archive.url": f"s3://{bucket.NAME}/{name}?endpoint={endpoint}&region={bucket.REGION}",
            "archive.credentials": self.store.credentials,
            "archive.standby": "on" if side == STANDBY else "off",
        }
        options = dataclasses.replace(REFERENCE, settings={**archive, **(settings or {})})
        with Deployment(self.hosts.binary, options, self.hosts.directory / name / (directory or side), beside=self.hosts) as deployment:
            yield Cluster(side, deployment)

    def set_store(self, side: str, *, responds: bool) -> None:
        """A store that does not respond returns 503."""
        self.gateway.command(f"set server {side}/store state {'ready' if responds else 'maint'}")

    def remove(self, name: str) -> None:
        shutil.rmtree(self.hosts.directory / name)


@contextlib.contextmanager
def site(binary: Path, directory: Path) -> Iterator[Site]:
    with Deployment(binary, REFERENCE, directory) as hosts, hosts.clients.entered(), seaweed(directory / "store") as store:
        sections = "".join(
            f"listen {side}\n    mode http\n    bind {hosts.clients.address}:{port}\n    server store {store.address}\n"
            for side, port in STORE_PORTS.items()
        )
        with balancer(hosts.clients, directory, "gateway", sections) as gateway:
            yield Site(hosts, store, gateway)
