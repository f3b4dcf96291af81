"""Verifies the signatures of push deliveries, as in Standard Webhooks."""

import base64
import hmac
import re
import time
from collections.abc import Iterable
from typing import Protocol

from ._duration import Duration, seconds


class RequestHeaders(Protocol):
    def items(self) -> Iterable[tuple[str, str]]: ...


class SignatureError(Exception):
    """The request is not a recent delivery that was signed with one of the secrets."""


class Webhook:
    """Give the old and the new secret during a rotation. `tolerance` limits the age of a delivery, and the difference of the clocks."""

    def __init__(self, secret: str, *other_secrets: str, tolerance: Duration = 300) -> None:
        self._keys = [_read_secret(text) for text in (secret, *other_secrets)]
        self._tolerance = seconds(tolerance)

    def verify(self, body: bytes, headers: RequestHeaders) -> str:
        """Takes the body as it arrived. Returns the id of the delivery, which is the same in all attempts."""
        fields = {name.lower(): value for name, value in headers.items()}
        delivery_id, timestamp, signatures = (fields.get(f"webhook-{name}") for name in ("id", "timestamp", "signature"))
        if not (delivery_id and timestamp and signatures):
            raise SignatureError("the delivery is not signed: it needs webhook-id, webhook-timestamp and webhook-signature")
        if not (re.fullmatch(r"[0-9]{1,15}", timestamp) and abs(time.time() - int(timestamp)) <= self._tolerance):
            raise SignatureError(f"webhook-timestamp is not within {self._tolerance:g} s of the clock of this machine")
        content = f"{delivery_id}.{timestamp}.".encode(errors="replace") + body
        for key in self._keys:
            expected = b"v1," + base64.b64encode(hmac.digest(key, content, "sha256"))
            if any(hmac.compare_digest(given, expected) for given in signatures.encode(errors="replace").split()):
                return delivery_id
        raise SignatureError("the signature is not valid: does the subscription have this secret?")


def _read_secret(text: str) -> bytes:
    match = re.fullmatch(r"whsec_([A-Za-z0-9+/]{32,})=*", text.strip())
    if not match:
        raise ValueError("a signing secret must be whsec_ followed by at least 24 bytes in base64")
    return base64.b64decode(match[1] + "==")
