"""Child processes: commands that end, and clients that report on stdout."""
import json
import os
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Self

TIMEOUT_SECONDS = 180
# Variables such as FLOTILLA_CONFIG would change what is measured.
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith("FLOTILLA_")}

Reading = dict[str, float]


class RunError(Exception):
    """A run has no valid result."""


def run(*command: object, timeout: float = TIMEOUT_SECONDS, directory: Path | None = None) -> str:
    """Returns stdout."""
    words = [str(word) for word in command]
    try:
        done = subprocess.run(words, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=timeout, cwd=directory,
                              env=ENVIRONMENT, check=False)
    except (OSError, subprocess.TimeoutExpired) as error:
        raise RunError(str(error)[-1000:]) from error
    if done.returncode:
        raise RunError(f"{' '.join(words)[:300]} ended with {done.returncode}: {(done.stdout + done.stderr)[-1000:]}")
    return done.stdout


def wait_until(what: str, condition: Callable[[], bool], interval: float = 0.1) -> None:
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while not condition():
        if time.monotonic() > deadline:
            raise RunError(f"waited {TIMEOUT_SECONDS} s in vain until {what}")
        time.sleep(interval)


class Client:
    """A load program. Each of its reports is any number of lines, followed by a JSON object on one line."""

    def __init__(self, *command: object) -> None:
        self.name = str(command[0])
        self.errors = tempfile.TemporaryFile("w+")  # noqa: SIM115 (closed by __exit__)
        self.process = subprocess.Popen([str(word) for word in command], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                        stderr=self.errors, text=True, env=ENVIRONMENT)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.process.kill()
        self.process.wait()
        self.errors.close()

    def send(self, *words: object) -> None:
        print(*words, file=self.process.stdin, flush=True)

    def lines(self) -> Iterator[str]:
        """The lines of the next report."""
        while not (line := self.line()).startswith("{"):
            yield line
        yield line

    def line(self) -> str:
        """A client that waits for a lost record is killed after the timeout."""
        assert self.process.stdout
        watchdog = threading.Timer(TIMEOUT_SECONDS, self.process.kill)
        watchdog.daemon = True
        watchdog.start()
        try:
            line: str = self.process.stdout.readline()
        finally:
            watchdog.cancel()
        if not line:
            status = self.process.wait()
            raise RunError(f"{self.name} ended with {status} before its report: {self.stop()[-1500:]}")
        return line.strip()

    def stop(self) -> str:
        """Returns stderr."""
        self.process.kill()
        self.process.wait()
        self.errors.seek(0)
        return self.errors.read()


def parse_reading(line: str) -> Reading:
    return {name: float(value) for name, value in json.loads(line).items()}
