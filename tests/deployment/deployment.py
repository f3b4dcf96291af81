"""A cluster with its network, its certificates and its keys."""

import base64
import contextlib
import http.client
import itertools
import secrets
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Self

from . import refusals
from .caller import BOOTSTRAP, Caller
from .certificates import Certificates
from .errors import DeploymentError, NodeError
from .guardian import Guardian
from .network import Loopback, Zones
from .node import Node
from .options import TEAM, Options
from .prepared import PreparedFiles, can_prepare
from .waiting import TIMEOUT_SECONDS, wait_until

TEAM_RESOURCES = ("topic", "group", "job", "service", "connector", "transaction", "secret", "subject")
# The same in all deployments, so that one can restore the secrets of another.
SECRETS_KEY = base64.b64encode(bytes(range(32))).decode()
# In zones, the clusters beside another one add these to the default ports, in turn.
PORT_OFFSETS = range(10, 90, 10)


class Deployment:
    """Creates hosts, certificates and settings, but starts no node. `close`, or the end of `with`, removes everything.

    Data and logs are in a temporary directory. A given `directory` is used instead, and is kept. A deployment `beside` another one is
    a second cluster on its hosts, with its certificates and keys. It must be closed first.
    """

    def __init__(self, binary: Path, options: Options, directory: Path | None = None, *, beside: "Deployment | None" = None) -> None:
        self.binary = binary.resolve()
        self.options = options
        self.nodes: list[Node] = []
        with contextlib.ExitStack() as cleanup:
            guardian = Guardian()
            cleanup.callback(_dismiss, guardian)
            self.directory = _create_directory(directory, guardian)
            self.network: Zones | Loopback
            if beside:
                self.network = beside.network
            else:
                self.network = Zones(options.nodes, self.directory, guardian, cleanup) if options.zones else Loopback(guardian, cleanup)
            self.clients = self.network.clients
            self._credentials: Path = beside._credentials if beside else self.directory
            self._port_offset: int = next(beside._port_offsets) if beside else 0
            self._port_offsets: Iterator[int] = itertools.cycle(PORT_OFFSETS)
            self.prepared: PreparedFiles | None = beside.prepared if beside else self._plan_prepared_files()
            self.certificates = self.prepared or Certificates(self._credentials / "certificates", options.certificate_days)
            self.admin = self.caller(BOOTSTRAP)
            self.team = self.caller(TEAM)
            if not beside:
                self._prepare_hosts_and_keys()
            self._create_initial_nodes()
            self._cleanup = cleanup.pop_all()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, _type: object, error: BaseException | None, _traceback: object) -> None:
        try:
            self.close()
        except NodeError as failures:
            if error is None:
                raise
            if not isinstance(error, NodeError):
                error.add_note(str(failures))

    def close(self) -> None:
        """Kills the nodes, and raises NodeError if one has ever panicked or exited unasked."""
        with self._cleanup:
            self.kill()
            self.check()

    def start(self, *nodes: Node) -> None:
        """Starts these nodes, or else all that are down, and waits until all running nodes are ready."""
        for node in nodes or [node for node in self.nodes if not node.process]:
            node.start()
        self.wait_until_ready()

    def kill(self, *nodes: Node) -> None:
        """Kills these nodes, or else all, at the same moment: none sees another one fail."""
        for node in nodes or self.nodes:
            if node.process:
                node.pause()
        for node in nodes or self.nodes:
            node.kill()

    def add_node(self) -> Node:
        """A node that joins the cluster when it is started. Only loopback has room for it."""
        peers = ",".join(node.address("peer") for node in self.nodes)
        node = self._create_node()
        node.settings["cluster.join"] = peers
        self._create_certificates()
        return node

    def set_up(self) -> None:
        """Creates the team's key and rules in the running cluster, and verifies that other clients are refused."""
        for node in self.nodes:
            if self.options.tls:
                refusals.verify_plaintext_is_refused(self.admin, node)
            if self.options.auth:
                refusals.verify_anonymous_is_refused(self.admin, node)
        if self.options.auth:
            self.create_key(TEAM, *(f"all {kind}:{TEAM}.*" for kind in TEAM_RESOURCES))
            self.wait_until("all nodes know the team", lambda: all(_succeeds(self.team, node, "/v1/topics") for node in self.nodes))
            refusals.verify_team_is_confined(self.team)

    def caller(self, name: str) -> Caller:
        """The holder of a key that exists, or will. Without authentication, all callers are anonymous."""
        ca_file = self.certificates.ca_file if self.options.tls else None
        key_file = self._key_file(name) if self.options.auth else None
        return Caller(name, self.binary, self.clients, self.nodes, ca_file, key_file)

    def create_key(self, name: str, *rules: str) -> Caller:
        """A rule is an action and a resource, as in "consume topic:orders"."""
        self._save_key(name, self.admin.run("--timeout=60s", "key", "create", name))
        if rules:
            self.admin.request("PATCH", "/v1/access/rules", {"grant": [f"key:{name} {rule}" for rule in rules]}).json()
        return self.caller(name)

    def set_round_trip(self, milliseconds: float) -> None:
        if not isinstance(self.network, Zones):
            raise DeploymentError("only zones have a delay")
        self.network.set_round_trip(milliseconds)

    def is_memory_limit_enforced(self) -> bool:
        processes = [node.process for node in self.nodes if node.process]
        return bool(processes) and all(process.cgroup for process in processes)

    def failures(self) -> list[str]:
        return [failure for node in self.nodes for failure in (*node.panics(), *node.exits())]

    def check(self) -> None:
        if failures := self.failures():
            raise NodeError(failures)

    def wait_until(self, description: str, condition: Callable[[], object], *, timeout: float = TIMEOUT_SECONDS, interval: float = 0.05) -> None:
        """Fails at once if a node exits unasked."""

        def holds() -> object:
            if any(node.exits() for node in self.nodes):
                self.check()
            return condition()

        wait_until(description, holds, timeout=timeout, interval=interval)

    def wait_until_ready(self) -> None:
        for node in self.nodes:
            if node.process and not node.is_paused:
                self._wait_for_node(node, node.process.log_tail)

    def _wait_for_node(self, node: Node, log_tail: Callable[[], str]) -> None:
        try:
            self.wait_until(f"node {node.number} is ready", lambda: _succeeds(self.admin, node, "/readyz"))
        except NodeError:
            raise
        except DeploymentError as error:
            error.add_note(log_tail())
            raise

    def _plan_prepared_files(self) -> PreparedFiles | None:
        """`cluster prepare` is for secure clusters with a host for each node."""
        options = self.options
        if not (options.zones and options.tls and options.auth and can_prepare(self.binary, self.clients)):
            return None
        hosts = [self.network.host(number) for number in range(1, options.nodes + 1)]
        return PreparedFiles(self._credentials / "certificates", options.certificate_days, self.binary, self.clients, hosts)

    def _prepare_hosts_and_keys(self) -> None:
        if self.options.zones:
            self.set_round_trip(self.options.round_trip_ms)
        self._save_key("secrets", SECRETS_KEY)
        if self.prepared:
            self.prepared.prepare(self._key_file("secrets"))
            self._save_key(BOOTSTRAP, self.prepared.admin_key_file.read_text())
        elif self.options.auth:
            self._save_key(BOOTSTRAP, self.clients.run([self.binary, "key", "generate"]))

    def _create_initial_nodes(self) -> None:
        for _ in range(self.options.nodes):
            self._create_node()
        members = ",".join(f"{node.number}={node.address('peer')}/{node.address('client')}" for node in self.nodes)
        for node in self.nodes:
            node.settings.setdefault("cluster.nodes", members)
        self._create_certificates()

    def _create_node(self) -> Node:
        number = len(self.nodes) + 1
        node = Node(number, self.binary, self.directory, self.network.host(number), self.network.node_ports(self._port_offset), self.options)
        if self.prepared and not self._port_offset:
            node.settings = self.prepared.settings(number) | node.settings
            # Tests read /metrics in the same way in all deployments.
            del node.settings["http.metrics_key_file"]
        else:
            node.settings |= self._own_settings(number)
        if self.options.memory_bytes:
            node.settings["node.memory_bytes_max"] = self.options.memory_bytes
        node.settings |= self.options.settings
        self.nodes.append(node)
        return node

    def _own_settings(self, number: int) -> dict[str, object]:
        """For a node that `cluster prepare` has written no settings for."""
        settings: dict[str, object] = {"secrets.key_file": self._key_file("secrets")}
        if self.options.zones:
            settings["node.zone"] = f"zone-{number}"
        if self.options.auth:
            settings["auth.enabled"] = "on"
            settings["auth.bootstrap_key_file"] = self._key_file(BOOTSTRAP)
        if self.options.tls:
            settings["tls.ca_file"] = self.certificates.ca_file
            settings["tls.certificate_file"] = self.certificates.certificate_file(number)
            settings["tls.key_file"] = self.certificates.key_file(number)
            if self.prepared:
                settings["tls.node_domain"] = self.prepared.settings(number)["tls.node_domain"]
        return settings

    def _create_certificates(self) -> None:
        if self.options.tls and not self.prepared:
            # A load balancer runs on the host of the clients.
            addresses = [self.clients.address, *(node.host.address for node in self.nodes)]
            self.certificates.create(self.binary, self.clients, len(self.nodes), addresses)

    def _key_file(self, name: str) -> Path:
        return self._credentials / f"{name}.key"

    def _save_key(self, name: str, key: str) -> None:
        self._key_file(name).touch(mode=0o600)
        self._key_file(name).write_text(key.strip())


@contextlib.contextmanager
def running(binary: Path, options: Options, directory: Path | None = None) -> Iterator[Deployment]:
    """A deployment whose nodes are ready, and whose team is set up."""
    with Deployment(binary, options, directory) as deployment:
        deployment.start()
        deployment.set_up()
        yield deployment


def _create_directory(given: Path | None, guardian: Guardian) -> Path:
    if given:
        given.mkdir(parents=True, exist_ok=True)
        return given.resolve()
    directory = Path(tempfile.gettempdir(), f"flotilla-deployment-{secrets.token_hex(6)}")
    guardian.remove_later(directory)
    directory.mkdir(mode=0o700)
    return directory


def _dismiss(guardian: Guardian) -> None:
    if not guardian.close():
        raise DeploymentError("could not remove all files and cgroups of the deployment")


def _succeeds(caller: Caller, node: Node, path: str) -> bool:
    try:
        return caller.request("GET", path, node=node, timeout=10).status == http.HTTPStatus.OK
    except (OSError, http.client.HTTPException):
        return False
