"""Verifies that the nodes refuse the clients that they should refuse. Otherwise a run could measure an open cluster unnoticed."""

import contextlib
import dataclasses
import socket
import ssl
import struct
from http import HTTPStatus

from .caller import Caller
from .errors import CommandError, DeploymentError
from .node import Node

TIMEOUT_SECONDS = 30
TLS_ALERT = b"\x15\x03"
HTTP_REQUEST = b"GET /livez HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n"
HTTP2_PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + b"\0\0\0\x04\0\0\0\0\0"
# Length, key, version, correlation ID and an empty client ID. Metadata also has an empty list of topics.
KAFKA_API_VERSIONS = struct.pack(">ihhih", 10, 18, 0, 1, 0)
KAFKA_METADATA = struct.pack(">ihhihi", 14, 3, 1, 1, 0, 0)
PLAINTEXT_REQUESTS = {
    "client": HTTP2_PREFACE,
    "peer": HTTP2_PREFACE,
    "http": HTTP_REQUEST,
    "registry": HTTP_REQUEST,
    "text": b"QUIT\r\n",
    "kafka": KAFKA_API_VERSIONS,
}


def verify_plaintext_is_refused(caller: Caller, node: Node) -> None:
    plaintext = dataclasses.replace(caller, ca_file=None)
    for port, request in PLAINTEXT_REQUESTS.items():
        if _listens(node, port):
            response = _exchange(plaintext, node, port, request)
            # Some ports explain in their own protocol that they need TLS.
            if response and not response.startswith(TLS_ALERT) and b"TLS" not in response:
                raise DeploymentError(f"the {port} port of node {node.number} answers without TLS: {response!r}")


def verify_anonymous_is_refused(caller: Caller, node: Node) -> None:
    anonymous = dataclasses.replace(caller, key_file=None, nodes=[node])
    status = anonymous.request("GET", "/v1/topics").status
    if status != HTTPStatus.UNAUTHORIZED:
        raise DeploymentError(f"the http port of node {node.number} answers a request without a key with {status}")
    if _listens(node, "kafka") and _exchange(anonymous, node, "kafka", KAFKA_METADATA):
        raise DeploymentError(f"the kafka port of node {node.number} answers without SASL")
    _verify_command_fails(anonymous, "UNAUTHENTICATED", "topic", "list")


def verify_team_is_confined(team: Caller) -> None:
    _verify_command_fails(team, "PERMISSION_DENIED", "topic", "create", "another-team.orders")


def _verify_command_fails(caller: Caller, code: str, *arguments: str) -> None:
    try:
        caller.run("--output=json", "--timeout=60s", *arguments)
    except CommandError as error:
        if code in error.stdout + error.stderr:
            return
        raise
    raise DeploymentError(f"`flotilla {' '.join(arguments)}` succeeds, but should fail with {code}")


def _listens(node: Node, port: str) -> bool:
    return node.settings[f"listen.{port}"] == node.address(port)


def _exchange(caller: Caller, node: Node, port: str, request: bytes) -> bytes:
    """Returns the beginning of the response, which is empty if the node closes the connection."""
    with contextlib.ExitStack() as stack:
        with caller.host.entered():
            connection = stack.enter_context(socket.create_connection((node.host.address, node.ports[port]), TIMEOUT_SECONDS))
        if caller.ca_file:
            context = ssl.create_default_context(cafile=caller.ca_file)
            connection = stack.enter_context(context.wrap_socket(connection, server_hostname=node.host.address))
        connection.sendall(request)
        try:
            return connection.recv(1000)
        except ConnectionResetError:
            return b""
