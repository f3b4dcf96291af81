"""Renews each lease of a worker until its settlement is confirmed."""

import itertools
import json
import logging
import time
from collections.abc import Callable
from dataclasses import dataclass
from http import HTTPStatus
from threading import Condition, Event
from typing import Any

from ._handler import HandlerCall
from ._job import settlement
from ._transport import ATTEMPT_TIMEOUT, FlotillaError, Transport, backoff

log = logging.getLogger("flotilla")


@dataclass(eq=False)
class Lease:
    receipt: str
    call: HandlerCall
    is_lost: bool = False
    is_settling: bool = False


class Leases:
    """Renewals and each action need their own thread, because a settlement can wait long for its dead letter."""

    def __init__(self, transport: Transport, path: str, on_refusal: Callable[[Exception], None]) -> None:
        self._on_refusal = on_refusal
        self._transport = transport
        self._path = path
        self._changed = Condition()
        self._held: set[Lease] = set()
        self._unsent: dict[str, dict[Lease, object]] = {}
        self._unconfirmed = 0
        self._lease_seconds = 30.0
        self._renew_now = Event()
        self._is_closed = False

    def __len__(self) -> int:
        return len(self._held)

    def used_slots(self) -> int:
        """A slot is free when its settlement is being sent, so that the next receive need not wait for the confirmation."""
        with self._changed:
            return len(self._held) - self._unconfirmed

    def wait_until(self, condition: Callable[[], object]) -> bool:
        """Checks the condition after each settlement. Also returns after `close`."""
        with self._changed:
            return bool(self._changed.wait_for(lambda: self._is_closed or condition()))

    def set_duration(self, lease_ms: int | None) -> None:
        if lease_ms and lease_ms / 1000 != self._lease_seconds:
            self._lease_seconds = lease_ms / 1000
            self._renew_now.set()

    def hold(self, lease: Lease) -> None:
        with self._changed:
            self._held.add(lease)

    def settle(self, lease: Lease, error: BaseException | None) -> None:
        action, item = settlement(lease.receipt, error)
        with self._changed:
            lease.is_settling = True
            self._unsent.setdefault(action, {})[lease] = item
            self._changed.notify_all()

    def close(self) -> None:
        with self._changed:
            self._is_closed = True
            self._changed.notify_all()
        self._renew_now.set()

    def keep_renewing(self) -> None:
        rounds = 1
        while not self._is_closed:
            with self._changed:
                leases = [lease for lease in self._held if not lease.is_lost]
            due = time.monotonic() + self._lease_seconds / 3
            try:
                if leases:
                    # If all nodes are slow, a fixed timeout would never be enough.
                    self._renew(leases, min(rounds * self._lease_seconds / 4, ATTEMPT_TIMEOUT))
                rounds = 1
            except FlotillaError as error:
                log.warning("cannot renew %d leases, retrying: %s", len(leases), error)
                rounds += 1
                due = min(due, time.monotonic() + 1)
            if self._renew_now.wait(due - time.monotonic()):
                self._renew_now.clear()

    def keep_settling(self, action: str) -> None:
        while self.wait_until(lambda: action in self._unsent) and not self._is_closed:
            with self._changed:
                items = self._unsent.pop(action, None)
                if not items:
                    continue
                self._unconfirmed += len(items)
                self._changed.notify_all()
            self._confirm(action, items)
            with self._changed:
                self._held -= items.keys()
                self._unconfirmed -= len(items)
                self._changed.notify_all()

    def _renew(self, leases: list[Lease], timeout: float) -> None:
        results = self._send("renew", [lease.receipt for lease in leases], timeout)
        for lease, result in zip(leases, results, strict=True):
            if result["outcome"] != "settled" and not lease.is_settling:
                log.warning("job %s has lost its lease: %s", lease.call.job.id, result.get("detail"))
                lease.is_lost = True
                lease.call.cancel()

    def _confirm(self, action: str, items: dict[Lease, object]) -> None:
        for failures in itertools.count(1):
            try:
                results = self._send(action, list(items.values()), ATTEMPT_TIMEOUT)
                break
            except FlotillaError as error:
                if action == "defer" and error.status == HTTPStatus.BAD_REQUEST:
                    log.warning("releasing %d jobs, because the cluster cannot defer them: %s", len(items), error)
                    action = "release"
                    continue
                if not error.retryable or self._is_closed:
                    log.error("cannot %s %d jobs, so they will run again: %s", action, len(items), error)
                    self._on_refusal(error)
                    return
                log.warning("cannot %s %d jobs, retrying: %s", action, len(items), error)
                time.sleep(backoff(failures))
        for lease, result in zip(items, results, strict=True):
            if result["outcome"] not in ("settled", "already-finished"):
                log.warning("cannot %s job %s: %s", action, lease.call.job.id, result.get("detail"))

    def _send(self, action: str, items: list[object], timeout: float) -> Any:
        body = json.dumps({action: items}).encode()
        response = self._transport.post(self._path, body, {"Content-Type": "application/json"}, expect="settlements", timeout=timeout)
        self.set_duration(response.get("lease_ms"))
        return response["settlements"]
