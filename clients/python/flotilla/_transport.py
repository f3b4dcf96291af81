"""Sends requests to the nodes of a cluster, and moves to the next node when one fails."""

import math
import os
import random
import re
import ssl
import time
from collections.abc import Callable, Mapping, Sequence
from typing import Any

import httpx

# After this many seconds without a response, the next node gets the request.
ATTEMPT_TIMEOUT = 5.0


class FlotillaError(Exception):
    """A failed call. `code` and `status` are those of the response, if there was one.

    `retryable` means that the call may succeed later, and `definite` that it has changed nothing. To repeat a publish without a
    duplicate, give it `message_id` as its id.
    """

    def __init__(
        self, detail: str, *, code: str | None = None, status: int | None = None, retryable: bool = False, definite: bool = False
    ) -> None:
        super().__init__(f"{code}: {detail}" if code else detail)
        self.code = code
        self.status = status
        self.retryable = retryable
        self.definite = definite
        self.retry_after = 0.0
        self.message_id: str | None = None


class Transport:
    def __init__(self, urls: Sequence[str], token: Callable[[], str | None], tls: ssl.SSLContext) -> None:
        self._urls = [url.strip().rstrip("/") for url in urls]
        if not urls or not all(re.fullmatch(r"https?://[^\s@?#]+", url) for url in self._urls):
            raise ValueError("the address of a node must look like http://127.0.0.1:7402: correct `url` or FLOTILLA_HTTP_URL")
        self._token = token
        self._credentials()
        self._current = 0
        self._tls = tls
        self._pools: dict[int, httpx.Client] = {}

    def close(self) -> None:
        self._pool().close()

    def post(self, path: str, body: bytes, headers: Mapping[str, str], *, expect: str, timeout: float, deadline: float = math.inf) -> Any:
        """Tries each node once, for `timeout` seconds. Returns the JSON of the response, which has the field `expect`."""
        headers = {**headers, **self._credentials()}
        errors: list[FlotillaError] = []
        index = self._current
        for _ in self._urls:
            try:
                time_left = max(deadline - time.monotonic(), 0.001)
                return self._post_to(self._urls[index], path, body, headers, expect, min(timeout, time_left))
            except FlotillaError as error:
                error.definite &= all(earlier.definite for earlier in errors)
                if error.status == httpx.codes.TOO_MANY_REQUESTS or (error.status and not error.retryable):
                    raise
                errors.append(error)
            following = (index + 1) % len(self._urls)
            if self._current == index:
                self._current = following
            index = following
            if time.monotonic() >= deadline:
                break
        errors[-1].retryable = any(error.retryable for error in errors)
        raise errors[-1]

    def _pool(self) -> httpx.Client:
        """Each process has its own. On an inherited connection, a forked child would read the responses to other processes."""
        # With a limit, handlers that publish could delay the renewal of their leases.
        limits = httpx.Limits(max_connections=None, max_keepalive_connections=64)
        return self._pools.get(os.getpid()) or self._pools.setdefault(os.getpid(), httpx.Client(verify=self._tls, limits=limits))

    def _credentials(self) -> dict[str, str]:
        # The file may be in the middle of a rotation, so both errors are retryable.
        try:
            token = self._token()
        except (OSError, UnicodeError) as error:
            raise FlotillaError(f"cannot read the token: {error}", retryable=True, definite=True) from error
        if token is None:
            return {}
        if not re.fullmatch(r"[!-~]+", token.strip()):
            detail = "the token is empty or has invalid characters: give one token or API key, without the word Bearer"
            raise FlotillaError(detail, retryable=True, definite=True)
        return {"Authorization": f"Bearer {token.strip()}"}

    def _post_to(self, node: str, path: str, body: bytes, headers: Mapping[str, str], expect: str, timeout: float) -> Any:
        try:
            response = self._pool().post(node + path, content=body, headers=headers, timeout=timeout)
        except httpx.RequestError as error:
            if _is_untrusted(error):
                raise FlotillaError(f"cannot verify the certificate of {node}: {error}: check FLOTILLA_CA_FILE", definite=True) from error
            is_unsent = isinstance(error, httpx.ConnectError | httpx.ConnectTimeout)
            raise FlotillaError(f"no response from {node}: {error}", retryable=True, definite=is_unsent) from error
        try:
            fields = dict(response.json())
        except (TypeError, ValueError):
            fields = {}
        if response.is_success and expect in fields:
            return fields
        status = response.status_code
        refusal = FlotillaError(
            fields.get("detail", f"unexpected response with status {status}: is {node} the HTTP port of a Flotilla node?"),
            code=fields.get("code"),
            status=status,
            # All requests of this library are idempotent.
            retryable=response.is_server_error or fields.get("retryable", status == httpx.codes.TOO_MANY_REQUESTS),
            definite=fields.get("definite", response.is_client_error),
        )
        if (retry_after := response.headers.get("Retry-After", "")).isdecimal():
            refusal.retry_after = float(retry_after)
        raise refusal


def backoff(failures: int) -> float:
    """Seconds until the next try. They are random, so that clients which failed together do not return together."""
    return min(0.1 * failures, 1) * random.uniform(0.5, 1)


def path_segment(name: str) -> str:
    if not re.fullmatch(r"[A-Za-z0-9._-]+", name) or name in (".", ".."):
        raise ValueError(f"{name!r} is not the name of a topic or queue: use letters, digits, '.', '_' and '-'")
    return name


def _is_untrusted(error: BaseException | None) -> bool:
    if isinstance(error, ssl.SSLError):
        return getattr(error, "reason", None) in ("CERTIFICATE_VERIFY_FAILED", "WRONG_VERSION_NUMBER")
    return error is not None and _is_untrusted(error.__cause__ or error.__context__)
