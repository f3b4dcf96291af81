"""The argument of a handler, and the exceptions with which it settles a job."""

import base64
import json
import traceback
from collections.abc import Mapping
from dataclasses import dataclass, field
from threading import Event
from typing import Any

from ._duration import Duration, seconds, with_unit

DELAY_MAX = 7 * 24 * 3600
REASON_LENGTH_MAX = 1024


@dataclass(frozen=True)
class Job:
    """A leased message. A test of a handler needs only `Job(value)`."""

    value: bytes
    key: bytes | None = None
    headers: Mapping[str, bytes] = field(default_factory=dict)
    id: str = ""
    """The same in all attempts, and for no other job."""
    attempt: int = 1
    topic: str = ""
    partition: int = 0
    offset: int = 0
    timestamp_ms: int = 0
    is_tombstone: bool = False
    cancelled: Event = field(default_factory=Event, repr=False, compare=False)
    """Set when the lease is lost, or the timeout or the grace period is over. A handler that stops early must raise."""

    def text(self) -> str:
        return self.value.decode()

    def json(self) -> Any:
        return json.loads(self.value)


class Reject(Exception):
    """Raise it with a reason to make the job a dead letter at once."""


class RetryAfter(Exception):
    """Raise it to fail this attempt, and to choose the delay until the next one."""

    def __init__(self, delay: Duration, reason: str = "the handler asked for a retry") -> None:
        super().__init__(reason)
        self.delay = _clamp(delay)


class Defer(Exception):
    """Raise it to give the job back without using an attempt."""

    def __init__(self, delay: Duration) -> None:
        super().__init__(delay)
        self.delay = _clamp(delay)


def read_job(message: Mapping[str, Any]) -> Job:
    value = _read_bytes(message, "value")
    return Job(
        value=value or b"",
        key=_read_bytes(message, "key"),
        headers={header["key"]: _read_bytes(header, "value") or b"" for header in message["headers"]},
        is_tombstone=value is None,
        **{name: message[name] for name in ("id", "attempt", "topic", "partition", "offset", "timestamp_ms")},
    )


def settlement(receipt: str, error: BaseException | None) -> tuple[str, object]:
    """The action for the result of a handler, and the item for that list of the request."""
    match error:
        case None:
            return "accept", receipt
        case Defer():
            return "defer", {"receipt": receipt, "delay": with_unit(error.delay)}
        case Reject():
            return "reject", {"receipt": receipt, "reason": _reason(str(error))}
        case RetryAfter():
            return "release", {"receipt": receipt, "reason": _reason(str(error)), "delay": with_unit(error.delay)}
        case _:
            return "release", {"receipt": receipt, "reason": _reason("".join(traceback.format_exception_only(error)).strip())}


def _clamp(delay: Duration) -> float:
    return max(0, min(seconds(delay), DELAY_MAX))


def _reason(text: str) -> str:
    # A lone surrogate would make the whole request invalid.
    return text[:REASON_LENGTH_MAX].encode(errors="replace").decode()


def _read_bytes(fields: Mapping[str, str], name: str) -> bytes | None:
    if name in fields:
        return fields[name].encode()
    encoded = fields.get(f"{name}_base64")
    return None if encoded is None else base64.b64decode(encoded)
