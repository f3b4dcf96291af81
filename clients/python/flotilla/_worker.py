"""Receives jobs for the free slots, runs them in threads, and enforces their time limits."""

import asyncio
import logging
import os
import secrets
import socket
import time
from collections.abc import Callable
from functools import partial
from queue import SimpleQueue
from threading import Lock, Thread
from typing import Any, TypedDict
from urllib.parse import urlencode

from ._duration import Duration, seconds
from ._handler import Handler, HandlerCall
from ._job import Defer, Reject, RetryAfter, read_job
from ._leases import Lease, Leases
from ._transport import ATTEMPT_TIMEOUT, FlotillaError, Transport, backoff, path_segment

log = logging.getLogger("flotilla")

# Short, because a stop waits for the response: it can contain leases.
RECEIVE_WAIT = 2
FINAL_SETTLEMENT_TIMEOUT = 30
CHECK_INTERVAL = 0.05
ACCEPT_CALLS_MAX = 4
CONCURRENCY_MAX = 1000
HUNG_HANDLERS_MAX = 100


class WorkerOptions(TypedDict, total=False):
    concurrency: int
    """Jobs at a time, up to 1,000. Default: 1."""
    timeout: Duration
    """Time for one attempt. Default: 30 minutes."""
    grace: Duration
    """Time for running jobs after a stop. Default: 25 seconds."""
    name: str
    """Unique, and shown in the console and in dead letters. Default: the host, the process id and a random suffix."""


class Worker:
    def __init__(self, transport: Transport, queue: str, handler: Handler, loop: asyncio.AbstractEventLoop, options: WorkerOptions) -> None:
        if unknown := options.keys() - WorkerOptions.__annotations__.keys():
            raise TypeError(f"unknown option {unknown.pop()}: use {', '.join(WorkerOptions.__annotations__)}")
        if not callable(handler):
            raise TypeError("the handler must be a function that takes a job")
        self._concurrency = options.get("concurrency", 1)
        self._timeout = seconds(options.get("timeout", 1800))
        self._grace = seconds(options.get("grace", 25))
        if not (1 <= self._concurrency <= CONCURRENCY_MAX and self._timeout > 0 and self._grace >= 0):
            raise ValueError(f"concurrency must be from 1 to {CONCURRENCY_MAX}, timeout positive, and grace at least 0")
        self._name = options.get("name", f"{socket.gethostname()[:48]}-{os.getpid()}-{secrets.token_hex(2)}")
        self._queue = path_segment(queue)
        self._transport = transport
        self._handler = handler
        self._loop = loop
        self._leases = Leases(transport, f"/v1/subscriptions/{queue}/settle", self.stop)
        self._ready: SimpleQueue[Lease | None] = SimpleQueue()
        self._lock = Lock()
        # Of the running jobs. The thread that removes a job from here settles it.
        self._deadlines: dict[Lease, float] = {}
        self._hung_handlers = 0
        self._stopped_at: float | None = None
        self._error: Exception | None = None

    def run(self, should_stop: Callable[[], bool]) -> None:
        self._spawn(self._leases.keep_renewing)
        for action in ["accept"] * ACCEPT_CALLS_MAX + ["release", "reject", "defer"]:
            self._spawn(partial(self._leases.keep_settling, action))
        for _ in range(self._concurrency):
            self._spawn(self._keep_handling)
        receiver = self._spawn(self._keep_receiving)
        try:
            while receiver.is_alive() or self._leases:
                if should_stop():
                    self.stop()
                self._abandon_overdue()
                if self._is_stopping(for_at_least=self._grace + FINAL_SETTLEMENT_TIMEOUT):
                    self.stop(FlotillaError(f"no node has confirmed the last jobs of queue {self._queue}, so they may run again"))
                    break
                time.sleep(CHECK_INTERVAL)
        finally:
            self.stop()
            self._leases.close()
            for _ in range(self._concurrency):
                self._ready.put(None)
        if self._error:
            raise self._error

    def stop(self, error: Exception | None = None) -> None:
        """Takes no lock, so that a signal handler can call it."""
        self._error = self._error or error
        self._stopped_at = self._stopped_at or time.monotonic()

    def _is_stopping(self, for_at_least: float = 0) -> bool:
        return self._stopped_at is not None and time.monotonic() >= self._stopped_at + for_at_least

    def _spawn(self, task: Callable[[], None]) -> Thread:
        def run() -> None:
            try:
                task()
            except Exception as error:  # noqa: BLE001 - `Worker.run` raises it
                self.stop(error)

        # A hung handler must not keep the process alive.
        thread = Thread(target=run, name=f"flotilla-{self._queue}", daemon=True)
        thread.start()
        return thread

    def _keep_receiving(self) -> None:
        failures = 0
        detail = None
        while self._leases.wait_until(lambda: self._leases.used_slots() < self._concurrency) and not self._is_stopping():
            query = urlencode({"max": self._concurrency - self._leases.used_slots(), "wait": f"{RECEIVE_WAIT}s", "worker": self._name})
            path = f"/v1/subscriptions/{self._queue}/receive?{query}"
            try:
                response = self._transport.post(path, b"", {}, expect="messages", timeout=RECEIVE_WAIT + ATTEMPT_TIMEOUT)
            except FlotillaError as error:
                if not error.retryable:
                    raise
                log.warning("cannot receive from queue %s, retrying: %s", self._queue, error)
                failures += 1
                time.sleep(backoff(failures))
                continue
            failures = 0
            if response.get("detail") not in (None, detail):
                log.warning("queue %s gives out no jobs: %s", self._queue, response["detail"])
            detail = response.get("detail")
            self._leases.set_duration(response["lease_ms"])
            for message in response["messages"]:
                self._begin(message)

    def _begin(self, message: Any) -> None:
        lease = Lease(message["receipt"], HandlerCall(read_job(message), self._handler, self._loop))
        self._leases.hold(lease)
        if message.get("alone"):
            self._leases.wait_until(lambda: len(self._leases) == 1)
        if self._is_stopping() or lease.is_lost:
            self._leases.settle(lease, Defer(0))
            return
        with self._lock:
            self._deadlines[lease] = time.monotonic() + self._timeout
        self._ready.put(lease)
        if message.get("alone"):
            self._leases.wait_until(lambda: not self._leases)

    def _keep_handling(self) -> None:
        while lease := self._ready.get():
            error = lease.call.run()
            with self._lock:
                if self._deadlines.pop(lease, None) is None:
                    # Another thread has taken the place of this one.
                    self._hung_handlers -= 1
                    return
            self._finish(lease, error)

    def _abandon_overdue(self) -> None:
        now = time.monotonic()
        is_grace_over = self._is_stopping(for_at_least=self._grace)
        with self._lock:
            overdue = [lease for lease, deadline in self._deadlines.items() if is_grace_over or now >= deadline]
            for lease in overdue:
                del self._deadlines[lease]
            if overdue and not is_grace_over and self._hung_handlers >= self._concurrency + HUNG_HANDLERS_MAX:
                self.stop(FlotillaError(f"{self._hung_handlers} handlers still run after their timeout: make them check job.cancelled"))
            self._hung_handlers += len(overdue)
        for lease in overdue:
            lease.call.cancel()
            if is_grace_over:
                log.warning("job %s is given back, because the grace period is over", lease.call.job.id)
                self._finish(lease, Defer(0))
            else:
                self._finish(lease, TimeoutError(f"the handler timed out after {self._timeout:g} s"))
                self._spawn(self._keep_handling)

    def _finish(self, lease: Lease, error: BaseException | None) -> None:
        if error is not None and not isinstance(error, Defer):
            unexpected = None if isinstance(error, Reject | RetryAfter) else error
            log.warning("job %s failed in attempt %d: %r", lease.call.job.id, lease.call.job.attempt, error, exc_info=unexpected)
        self._leases.settle(lease, error)
