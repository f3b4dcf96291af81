"""The HTTP API, as one principal."""

import json
from dataclasses import dataclass
from http.client import HTTPConnection
from typing import Any

from .waiting import TIMEOUT_SECONDS


class Refused(Exception):
    """An error response of a node, or of its schema registry."""

    def __init__(self, request: str, problem: dict[str, Any]) -> None:
        self.code: str = problem.get("code") or str(problem["error_code"])
        self.detail: str = problem.get("detail") or problem["message"]
        super().__init__(f"{request}: {self.code}: {self.detail}")


@dataclass(frozen=True)
class Client:
    name: str
    key: str
    port: int

    @property
    def principal(self) -> str:
        return f"key:{self.name}"

    def get(self, path: str) -> Any:
        return self.request("GET", path)

    def post(self, path: str, body: object = None, headers: dict[str, str] | None = None) -> Any:
        return self.request("POST", path, body, headers)

    def put(self, path: str, body: object) -> Any:
        return self.request("PUT", path, body)

    def patch(self, path: str, body: object) -> Any:
        return self.request("PATCH", path, body)

    def delete(self, path: str) -> Any:
        return self.request("DELETE", path)

    def request(self, method: str, path: str, body: object = None, headers: dict[str, str] | None = None) -> Any:
        all_headers = {"Authorization": f"Bearer {self.key}", "Content-Type": "application/json", **(headers or {})}
        connection = HTTPConnection("127.0.0.1", self.port, timeout=TIMEOUT_SECONDS)
        try:
            connection.request(method, path, body if body is None or isinstance(body, bytes) else json.dumps(body), all_headers)
            response = connection.getresponse()
            document = json.loads(response.read() or "{}")
        finally:
            connection.close()
        if response.status >= 400:
            raise Refused(f"{method} {path}", document)
        return document
