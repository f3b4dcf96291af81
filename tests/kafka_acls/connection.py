"""Sends requests as dictionaries. A field that the version of the request lacks is left out."""

import base64
import functools
import hashlib
import hmac
import io
import secrets
import socket
import struct
import zipfile
from typing import Any

from benches.comparison.tools import CACHE, KAFKA_VERSION
from tests.kafka.differences import Fields, Message

from .callers import SCRAM


class AuthenticationError(Exception):
    pass


class Schema(Message):
    """Also writes topic ids, and reads strings as text."""

    def __init__(self, name: str, version: int) -> None:
        super().__init__(client_jar(), name, version)
        self.structures: dict[str, list[Fields]] = {}

    def fields_of(self, field: Fields) -> list[Fields]:
        if field["type"] not in self.structures:
            self.structures[field["type"]] = super().fields_of(field)
        return self.structures[field["type"]]

    def write(self, field: Fields, kind: str, value: Any) -> bytes:
        return bytes(value) if kind == "uuid" and value else super().write(field, kind, value)

    def read(self, field: Fields, kind: str, source: io.BytesIO) -> Any:
        value = super().read(field, kind, source)
        return value.decode() if kind == "string" and value is not None else value


class Connection:
    def __init__(self, stream: socket.socket) -> None:
        self.stream = stream
        self.reader = stream.makefile("rb")

    def ask(self, name: str, version: int, fields: Fields) -> Fields:
        request = schema(f"{name}Request", version)
        response = schema(f"{name}Response", version)
        header = struct.pack(">hhih4s", request.definition["apiKey"], version, 1, 4, b"acls") + b"\0" * request.is_flexible
        frame = header + request.write(request.definition, "request", fields)
        self.stream.sendall(struct.pack(">i", len(frame)) + frame)
        size = self.reader.read(4)
        if not size:
            raise ConnectionError(f"the connection was closed after {name}")
        body = self.reader.read(int.from_bytes(size))[5 if response.is_flexible else 4 :]
        return dict(response.read(response.definition, "response", io.BytesIO(body)))

    def authenticate(self, mechanism: str, name: str, secret: str) -> None:
        if self.ask("SaslHandshake", 1, {"Mechanism": mechanism})["ErrorCode"]:
            raise AuthenticationError(f"{mechanism} is not enabled")
        if mechanism == "PLAIN":
            self._exchange(f"\0{name}\0{secret}")
        elif mechanism in SCRAM:
            self._scram(SCRAM[mechanism][1], name, secret)
        elif reason := self._exchange(f"n,,\1auth=Bearer {secret}\1\1"):
            raise AuthenticationError(reason)

    def close(self) -> None:
        self.reader.close()
        self.stream.close()

    def _scram(self, digest: str, name: str, password: str) -> None:
        first = f"n={name},r={secrets.token_hex(12)}"
        challenge = self._exchange(f"n,,{first}")
        attributes = dict(part.split("=", 1) for part in challenge.split(","))
        salted = hashlib.pbkdf2_hmac(digest, password.encode(), base64.b64decode(attributes["s"]), int(attributes["i"]))
        key = hmac.digest(salted, b"Client Key", digest)
        final = f"c=biws,r={attributes['r']}"
        signature = hmac.digest(hashlib.new(digest, key).digest(), f"{first},{challenge},{final}".encode(), digest)
        proof = bytes(left ^ right for left, right in zip(key, signature, strict=True))
        self._exchange(f"{final},p={base64.b64encode(proof).decode()}")

    def _exchange(self, message: str) -> str:
        response = self.ask("SaslAuthenticate", 1, {"AuthBytes": message})
        if response["ErrorCode"]:
            raise AuthenticationError(response["ErrorMessage"])
        return str(response["AuthBytes"], "utf-8")


@functools.cache
def schema(name: str, version: int) -> Schema:
    return Schema(name, version)


@functools.cache
def client_jar() -> zipfile.ZipFile:
    return zipfile.ZipFile(CACHE / f"kafka-{KAFKA_VERSION}/kafka-clients-{KAFKA_VERSION}.jar")
