"""Waits for conditions."""

import time
from collections.abc import Callable

from .errors import DeploymentError

TIMEOUT_SECONDS = 120.0


def wait_until(description: str, condition: Callable[[], object], *, timeout: float = TIMEOUT_SECONDS, interval: float = 0.05) -> None:
    deadline = time.monotonic() + timeout
    while not condition():
        if time.monotonic() > deadline:
            raise DeploymentError(f"timed out after {timeout:.0f} s waiting until {description}")
        time.sleep(interval)
