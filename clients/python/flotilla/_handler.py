"""Calls a handler, which is a plain or an async function."""

import asyncio
import contextlib
import inspect
from collections.abc import Awaitable, Callable, Iterator
from threading import Thread

from ._job import Defer, Job, Reject, RetryAfter

Handler = Callable[[Job], object]


class HandlerCall:
    def __init__(self, job: Job, handler: Handler, loop: asyncio.AbstractEventLoop) -> None:
        self.job = job
        self._handler = handler
        self._loop = loop
        self._task: asyncio.Task[object] | None = None

    def run(self) -> BaseException | None:
        """Blocks until the handler has ended, and returns its exception."""
        try:
            result = self._handler(self.job)
            while inspect.isawaitable(result):
                result, error = asyncio.run_coroutine_threadsafe(self._await(result), self._loop).result()
                if error is not None:
                    return error
        except BaseException as raised:  # noqa: BLE001 - even sys.exit() fails only this job
            return raised
        if inspect.isgenerator(result) or inspect.isasyncgen(result):
            return TypeError("the handler is a generator, so it has not run: remove `yield`")
        return result if isinstance(result, Defer | Reject | RetryAfter) else None

    def cancel(self) -> None:
        self.job.cancelled.set()
        if self._task:
            self._loop.call_soon_threadsafe(self._task.cancel)

    async def _await(self, awaitable: Awaitable[object]) -> tuple[object, BaseException | None]:
        self._task = asyncio.current_task()
        if self.job.cancelled.is_set():
            self.cancel()
        try:
            return await awaitable, None
        except BaseException as error:  # noqa: BLE001 - SystemExit would end the event loop
            return None, error


@contextlib.contextmanager
def background_loop() -> Iterator[asyncio.AbstractEventLoop]:
    """One event loop for all calls, so that async handlers can share connections."""
    runner = asyncio.Runner(loop_factory=asyncio.new_event_loop)
    loop = runner.get_loop()

    def serve() -> None:
        with runner:
            loop.run_forever()

    Thread(target=serve, name="flotilla-loop", daemon=True).start()
    try:
        yield loop
    finally:
        loop.call_soon_threadsafe(loop.stop)
