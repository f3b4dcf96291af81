"""HTTP requests of one caller. Each thread keeps its connection, and changes the node after a failure."""
import http.client
import json
import random
import threading
import time
from typing import Any, NamedTuple

from benches.comparison.processes import RunError

from .history import Outcome

ATTEMPT_SECONDS = 30
RETRY_SECONDS = 90
RETRY_DELAY_SECONDS = 0.5


class Response(NamedTuple):
    # 0 without a response.
    status: int
    body: dict[str, Any]
    # An attempt without success may have been applied.
    is_uncertain: bool

    @property
    def is_ok(self) -> bool:
        return 200 <= self.status < 300

    @property
    def outcome(self) -> Outcome:
        if self.is_ok:
            return "accepted"
        if self.is_uncertain:
            return "unknown"
        return "over quota" if self.body.get("quota") else "refused"


class Client:
    def __init__(self, addresses: list[str], key: str) -> None:
        self.addresses = addresses
        self.key = key
        self.local = threading.local()

    def call(self, method: str, path: str, body: object = None, headers: dict[str, str] | None = None) -> Response:
        """Retries transient errors, except those of a quota."""
        deadline = time.monotonic() + RETRY_SECONDS
        is_uncertain = False
        while True:
            status, document = self.attempt(method, path, body, headers or {})
            is_uncertain |= document.get("definite") is False
            if not document.get("retryable") or document.get("quota") or time.monotonic() > deadline:
                return Response(status, document, is_uncertain)
            time.sleep(RETRY_DELAY_SECONDS)

    def require(self, method: str, path: str, body: object = None, *, done: tuple[int, ...] = ()) -> dict[str, Any]:
        """Retries all errors, because a node may not have a new rule or topic yet. A status in `done` counts as success."""
        deadline = time.monotonic() + ATTEMPT_SECONDS
        while not (response := self.call(method, path, body)).is_ok and response.status not in done:
            if time.monotonic() > deadline:
                raise RunError(f"{method} {path} returned {response.status}: {response.body}")
            time.sleep(2 * RETRY_DELAY_SECONDS)
        return response.body

    def attempt(self, method: str, path: str, body: object, headers: dict[str, str]) -> tuple[int, dict[str, Any]]:
        headers = headers | {"Authorization": f"Bearer {self.key}", "Content-Type": "application/json"}
        if getattr(self.local, "connection", None) is None:
            self.local.connection = http.client.HTTPConnection(random.choice(self.addresses), timeout=ATTEMPT_SECONDS)
        connection: http.client.HTTPConnection = self.local.connection
        try:
            connection.request(method, path, None if body is None else json.dumps(body).encode(), headers)
            response = connection.getresponse()
            return response.status, json.loads(response.read() or "{}")
        except (OSError, http.client.HTTPException) as error:
            connection.close()
            self.local.connection = None
            return 0, {"detail": repr(error), "retryable": True, "definite": isinstance(error, ConnectionRefusedError)}
