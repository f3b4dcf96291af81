"""The entry point for publishing and for workers."""

import asyncio
import contextlib
import json
import math
import os
import re
import signal
import ssl
import threading
import time
import uuid
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from typing import Any, Self, Unpack
from urllib.parse import quote

from ._duration import Duration, seconds, with_unit
from ._handler import Handler, background_loop
from ._transport import ATTEMPT_TIMEOUT, FlotillaError, Transport, backoff, path_segment
from ._worker import Worker, WorkerOptions

Headers = Mapping[str, str | bytes]


@dataclass(frozen=True)
class Published:
    id: str
    partition: int
    offset: int
    duplicate: bool


@dataclass(frozen=True)
class Scheduled:
    id: str
    scheduled_id: str
    due: datetime
    duplicate: bool


class Client:
    """A client of one cluster, for any number of threads and forked processes.

    `url` lists the HTTP addresses of nodes, by default those in FLOTILLA_HTTP_URL. The token and the files default to the variables
    of the command line, such as FLOTILLA_TOKEN_FILE. `timeout` limits a publish with all its retries.
    """

    def __init__(
        self,
        url: str | Sequence[str] | None = None,
        *,
        token: str | None = None,
        token_file: str | Path | None = None,
        ca_file: str | Path | None = None,
        certificate_file: str | Path | None = None,
        key_file: str | Path | None = None,
        timeout: Duration = 30,
    ) -> None:
        if url is None:
            url = os.getenv("FLOTILLA_HTTP_URL") or "http://127.0.0.1:7402"
        if token is None and token_file is None:
            token = os.getenv("FLOTILLA_TOKEN") or None
            token_file = os.getenv("FLOTILLA_TOKEN_FILE")
        ca_file = ca_file or os.getenv("FLOTILLA_CA_FILE")
        certificate_file = certificate_file or os.getenv("FLOTILLA_CERTIFICATE_FILE")
        key_file = key_file or os.getenv("FLOTILLA_KEY_FILE") or None
        try:
            tls = ssl.create_default_context(cafile=ca_file)
            if certificate_file:
                tls.load_cert_chain(certificate_file, key_file)
        except OSError as error:
            error.add_note(f"check the files for TLS: {ca_file=}, {certificate_file=}, {key_file=}")
            raise
        urls = url.split(",") if isinstance(url, str) else url
        self._transport = Transport(urls, lambda: Path(token_file).read_text("utf-8-sig") if token_file else token, tls)
        self._timeout = seconds(timeout)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        self._transport.close()

    def publish(
        self, topic: str, value: object, *, id: str | None = None, key: str | bytes | None = None, headers: Headers | None = None
    ) -> Published:
        """Stores a message once, even if a node fails. Bytes and strings are sent as they are, and other values as JSON."""
        stored = self._store(f"/publish/{path_segment(topic)}", value, id, _record_headers(key, headers))
        return Published(stored["id"], stored["partition"], stored["offset"], stored["duplicate"])

    def schedule(
        self,
        topic: str,
        value: object,
        when: Duration | datetime,
        *,
        id: str | None = None,
        key: str | bytes | None = None,
        headers: Headers | None = None,
    ) -> Scheduled:
        """Like `publish`, but the message reaches the topic after a delay or at a time."""
        fields = _record_headers(key, headers) | {"flotilla-call-id": str(uuid.uuid4())}
        if isinstance(when, datetime):
            fields["flotilla-scheduled-at"] = str(math.ceil(when.timestamp() * 1000))
        else:
            fields["flotilla-scheduled-after"] = with_unit(when)
        stored = self._store(f"/scheduled/{path_segment(topic)}", value, id, fields)
        return Scheduled(stored["id"], stored["scheduled_id"], datetime.fromisoformat(stored["due"]), stored["duplicate"])

    def work(self, queue: str, handler: Handler, *, stop: threading.Event | None = None, **options: Unpack[WorkerOptions]) -> None:
        """Calls a plain or async function for each job. A return accepts the job, and an exception releases it for a retry.

        Stops gracefully when `stop` is set. Without `stop`, in the main thread, it does so at SIGTERM or Ctrl-C. Raises FlotillaError
        if a retry cannot help, for example if the queue does not exist.
        """
        with background_loop() as loop:
            worker = Worker(self._transport, queue, handler, loop, options)
            handles_signals = stop is None and threading.current_thread() is threading.main_thread()
            with _on_first_signal(worker.stop) if handles_signals else contextlib.nullcontext():
                worker.run((stop or threading.Event()).is_set)

    async def work_async(self, queue: str, handler: Handler, **options: Unpack[WorkerOptions]) -> None:
        """Like `work`, but async handlers run in the caller's event loop. Cancel the task to stop gracefully."""
        loop = asyncio.get_running_loop()
        worker = Worker(self._transport, queue, handler, loop, options)
        # The default executor has only a few threads, and the handlers may need them.
        executor = ThreadPoolExecutor(max_workers=1)
        running = loop.run_in_executor(executor, worker.run, lambda: False)
        executor.shutdown(wait=False)
        try:
            await asyncio.shield(running)
        except asyncio.CancelledError:
            worker.stop()
            await running
            raise

    def _store(self, path: str, value: object, message_id: str | None, headers: dict[str, str]) -> Any:
        body, media_type = _encode(value)
        if message_id is None:
            message_id = str(uuid.uuid4())
        headers = {"content-type": media_type, "x-kb-messageid": quote(message_id), **headers}
        deadline = time.monotonic() + self._timeout
        is_definite = True
        rounds = 1
        while True:
            try:
                return self._transport.post(path, body, headers, expect="id", timeout=ATTEMPT_TIMEOUT * rounds, deadline=deadline)
            except FlotillaError as error:
                is_definite &= error.definite
                delay = error.retry_after + backoff(rounds)
                if not error.retryable or time.monotonic() + delay >= deadline:
                    error.definite = is_definite
                    error.message_id = message_id
                    raise
            time.sleep(delay)
            rounds += 1


def _encode(value: object) -> tuple[bytes, str]:
    if isinstance(value, bytes | bytearray | memoryview):
        return bytes(value), "application/octet-stream"
    if isinstance(value, str):
        return value.encode(), "text/plain; charset=utf-8"
    return json.dumps(value, ensure_ascii=False, allow_nan=False, separators=(",", ":")).encode(), "application/json"


def _record_headers(key: str | bytes | None, headers: Headers | None) -> dict[str, str]:
    fields = {"flotilla-encoding": "percent"}
    if key is not None:
        fields["flotilla-key"] = quote(key)
    for name, value in (headers or {}).items():
        if name.lower() == "content-type":
            fields["content-type"] = value if isinstance(value, str) else value.decode()
        else:
            # HTTP does not keep capital letters in names.
            escaped = re.sub(rb"[^a-z0-9-]", lambda match: b"%%%02x" % ord(match[0]), name.encode())
            fields[f"flotilla-header-{escaped.decode()}"] = quote(value)
    return fields


@contextlib.contextmanager
def _on_first_signal(callback: Callable[[], None]) -> Iterator[None]:
    """A second signal has its usual effect, and so has the first one in a forked child."""
    process_id = os.getpid()
    previous = {number: signal.getsignal(number) for number in (signal.SIGINT, signal.SIGTERM)}

    def restore() -> None:
        for number, handler in previous.items():
            signal.signal(number, handler)

    def on_signal(number: int, _frame: object) -> None:
        restore()
        if os.getpid() == process_id:
            callback()
        else:
            signal.raise_signal(number)

    for number in previous:
        signal.signal(number, on_signal)
    try:
        yield
    finally:
        restore()
