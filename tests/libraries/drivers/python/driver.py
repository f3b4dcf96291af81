"""The driver of the Python library. See ../../README.md. With `--async` as the first argument, jobs are coroutines."""

import asyncio
import contextlib
import json
import multiprocessing
import os
import signal
import sys
import time
from collections import Counter
from datetime import UTC, datetime, timedelta
from threading import Event

from flotilla import (
    Client,
    Defer,
    Job,
    Reject,
    RetryAfter,
    SignatureError,
    Webhook,
    WorkerOptions,
)

runs: Counter[str] = Counter()


def emit(value: object) -> None:
    os.write(1, f"{json.dumps(value)}\n".encode())


def report(event: str, job: Job) -> None:
    emit({"event": event, "id": job.json()["id"], "attempt": job.attempt, "at_ms": time.time_ns() // 1_000_000})


def handle(job: Job) -> None:
    report("start", job)
    if job.cancelled.wait(job.json().get("ms", 0) / 1000):
        report("cancelled", job)
        raise InterruptedError
    if job.json().get("do") == "hang":
        Event().wait()
    finish(job)


async def handle_async(job: Job) -> None:
    if job.json().get("do") == "block":
        handle(job)
        return
    report("start", job)
    try:
        await asyncio.sleep(job.json().get("ms", 0) / 1000)
    except asyncio.CancelledError:
        report("cancelled", job)
        raise
    if job.json().get("do") == "hang":
        await asyncio.Event().wait()
    finish(job)


def finish(job: Job) -> None:
    runs[job.id] += 1
    match job.json().get("do"):
        case "fail":
            raise RuntimeError("boom")
        case "reject":
            raise Reject("bad job")
        case "retry" if job.attempt == 1:
            raise RetryAfter(1, "later")
        case "defer" if runs[job.id] <= 3:
            raise Defer(0.1)
        case "crash":
            os._exit(70)
    report("done", job)


def work(client: Client, is_async: bool, queue: str, concurrency: str, timeout_ms: str, grace_ms: str) -> None:
    options = WorkerOptions(concurrency=int(concurrency), timeout=int(timeout_ms) / 1000, grace=int(grace_ms) / 1000)

    async def work_async() -> None:
        worker = asyncio.create_task(client.work_async(queue, handle_async, **options))
        asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, worker.cancel)
        with contextlib.suppress(asyncio.CancelledError):
            await worker

    emit({"event": "ready"})
    if is_async:
        asyncio.run(work_async())
    else:
        client.work(queue, handle, **options)


def relay(client: Client, queue: str, topic: str) -> None:
    # It returns a coroutine, although it is not an async function.
    def forward(job: Job) -> object:
        value = job.json() if job.key == b"json" else job.value
        return asyncio.to_thread(client.publish, topic, value, key=job.key, headers={"note": job.headers["note"]})

    client.work(queue, forward)


def publish(client: Client, topic: str, when: str, message_id: str | None = None) -> None:
    due = timedelta(minutes=5) if when == "after" else datetime.now(UTC) + timedelta(minutes=10)
    stored = client.publish(topic, "hello", id=message_id) if when == "now" else client.schedule(topic, "hello", due, id=message_id)
    emit({"id": stored.id, "duplicate": stored.duplicate})


def publish_from_forks(client: Client, topic: str) -> None:
    def publish_own_ids() -> None:
        for message_id in (f"{os.getpid()}-{index}" for index in range(5)):
            published = client.publish(topic, "hello", id=message_id)
            assert published.id == message_id, published

    publish_own_ids()
    children = [multiprocessing.get_context("fork").Process(target=publish_own_ids) for _ in range(3)]
    for child in children:
        child.start()
    for child in children:
        child.join()
    emit([child.exitcode for child in children])


def is_valid(webhook: Webhook, body: str, headers: dict[str, str]) -> bool:
    try:
        webhook.verify(body.encode(), headers)
    except SignatureError:
        return False
    return True


match sys.argv[1:]:
    case ["work", *arguments] | ["--async", "work", *arguments]:
        work(Client(), sys.argv[1] == "--async", *arguments)
    case ["relay", *arguments]:
        relay(Client(), *arguments)
    case ["publish", *arguments]:
        publish(Client(), *arguments)
    case ["fork", topic]:
        publish_from_forks(Client(), topic)
    case ["verify", *secrets]:
        emit([is_valid(Webhook(*secrets), **delivery) for delivery in json.load(sys.stdin)])
    case _:
        sys.exit("unknown command: see tests/libraries/README.md")
