"""Replaces all certificates of the reference deployment, and then its authority, under load. Needs root and confluent-kafka."""

import contextlib
import os
import socket
import ssl
import threading
import unittest
from collections.abc import Callable
from pathlib import Path

from confluent_kafka import Producer

from tests.deployment import REFERENCE, Caller, Node, running

BINARY = Path(os.environ["FLOTILLA_BIN"])
TOPIC = "shop.orders"
# Each client must complete so many requests after each change of a node.
REQUESTS_MIN = 5
TIMEOUT_SECONDS = 60


class Load(threading.Thread):
    """Writes one record after another, and repeats none."""

    def __init__(self, name: str, write: Callable[[str], object]) -> None:
        super().__init__(name=name)
        self.acknowledged: list[str] = []
        self.failure: Exception | None = None
        self._write = write
        self._stopping = threading.Event()

    def run(self) -> None:
        try:
            while not self._stopping.is_set():
                value = f"{self.name} {len(self.acknowledged)}"
                self._write(value)
                self.acknowledged.append(value)
        except Exception as error:
            self.failure = error
            raise

    def stop(self) -> None:
        self._stopping.set()
        self.join()


def http_on_new_connections(team: Caller, node: Node) -> Load:
    return Load(f"HTTP, new connections to node {node.number}", lambda value: team.request("POST", f"/publish/{TOPIC}", value, node=node).json())


def kafka_on_open_connections(team: Caller) -> Load:
    errors: list[object] = []
    with team.host.entered():
        producer = Producer({**team.librdkafka(), "retries": 0, "error_cb": errors.append})

    def write(value: str) -> None:
        results: list[object] = []
        producer.produce(TOPIC, value, key=value, on_delivery=lambda error, _: results.append(error))
        producer.flush(TIMEOUT_SECONDS)
        assert results == [None] and not errors, (results, errors)

    return Load("Kafka, open connections", write)


class RenewalTest(unittest.TestCase):
    def setUp(self) -> None:
        self.deployment = self.enterContext(running(BINARY, REFERENCE))
        self.files = self.deployment.prepared
        self.replaced = 0
        team = self.deployment.team
        team.run("topic", "create", TOPIC, "--partitions", 3, "--timeout=60s")
        self.loads = [
            *(http_on_new_connections(team, node) for node in self.deployment.nodes),
            Load("gRPC, new connections", lambda value: team.run("produce", TOPIC, stdin=value)),
            kafka_on_open_connections(team),
        ]

    def test_no_request_fails_while_certificates_and_authority_are_replaced(self) -> None:
        deployment = self.deployment
        authority = deployment.directory / "next/authority"
        deployment.admin.run("cluster", "prepare", "next", "localhost", "--dir", authority.parent)
        by_new_authority = ["--authority-file", authority / "ca.pem", "--authority-key-file", authority / "ca-key.pem"]
        with contextlib.ExitStack() as stack:
            for load in self.loads:
                load.start()
                stack.callback(load.stop)
            self.wait_for_requests()
            self.renew()
            self.trust(self.files.ca_file, authority / "ca.pem")
            self.renew()
            self.renew(*by_new_authority)
            self.trust(authority / "ca.pem")
            self.renew(*by_new_authority)
        self.assert_no_failure()

        # The links between the nodes have stayed open so far. A restart shows that new ones work.
        deployment.nodes[0].stop()
        deployment.start()
        stored = [line.strip('"') for line in deployment.team.run("consume", TOPIC).splitlines()]
        self.assertCountEqual(stored, [value for load in self.loads for value in load.acknowledged])
        print(f"{self.replaced} certificates replaced; {len(stored)} requests, none failed, each stored once")
        for load in self.loads:
            print(f"{len(load.acknowledged):8}  {load.name}")

    def trust(self, *authorities: Path) -> None:
        """Clients read the file for each connection, so it is replaced in one step."""
        staged = self.files.ca_file.with_suffix(".new")
        staged.write_text("".join(file.read_text() for file in authorities))
        staged.replace(self.files.ca_file)

    def renew(self, *options: object) -> None:
        self.files.renew(*options)
        for node in self.deployment.nodes:
            self.install(node)
            self.wait_for_requests()

    def install(self, node: Node) -> None:
        before = self.presented(node)
        self.files.install(node.number, "--remove-authorities")
        expected = {ssl.PEM_cert_to_DER_cert(self.files.certificate_file(node.number).read_text())}
        self.assertNotEqual(before, expected)
        self.deployment.wait_until(f"node {node.number} presents its new certificate", lambda: self.presented(node) == expected, interval=0.5)
        self.replaced += 1

    def presented(self, node: Node) -> set[bytes | None]:
        """The certificates of all ports for clients."""
        context = ssl.create_default_context(cafile=self.files.ca_file)
        certificates = set()
        for port in node.ports.keys() - {"peer"}:
            with self.deployment.clients.entered():
                connection = socket.create_connection((node.host.address, node.ports[port]), TIMEOUT_SECONDS)
            with context.wrap_socket(connection, server_hostname=node.host.address) as secured:
                certificates.add(secured.getpeercert(binary_form=True))
        return certificates

    def wait_for_requests(self) -> None:
        goals = {load: len(load.acknowledged) + REQUESTS_MIN for load in self.loads}
        self.deployment.wait_until("all clients have written", lambda: all(load.failure or len(load.acknowledged) >= goals[load] for load in goals))
        self.assert_no_failure()

    def assert_no_failure(self) -> None:
        self.assertEqual({load.name: load.failure for load in self.loads if load.failure}, {})
