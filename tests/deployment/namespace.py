"""Network namespaces without a name. One exists as long as a file descriptor, a socket or a process refers to it."""

import contextlib
import ctypes
import os
from collections.abc import Iterator

from .errors import DeploymentError

CLONE_NEWNET = 0x40000000
CURRENT = "/proc/thread-self/ns/net"

_libc = ctypes.CDLL(None, use_errno=True)


class Namespace:
    def __init__(self) -> None:
        with _returning():
            _check(_libc.unshare(CLONE_NEWNET))
            self._descriptor = os.open(CURRENT, os.O_RDONLY)

    @contextlib.contextmanager
    def entered(self) -> Iterator[None]:
        with _returning():
            _check(_libc.setns(self._descriptor, CLONE_NEWNET))
            yield

    def close(self) -> None:
        os.close(self._descriptor)


@contextlib.contextmanager
def _returning() -> Iterator[None]:
    """Moves the thread back to its namespace at the end."""
    with open(CURRENT, "rb") as original:
        try:
            yield
        finally:
            _check(_libc.setns(original.fileno(), CLONE_NEWNET))


def _check(result: int) -> None:
    if result != 0:
        raise DeploymentError(f"cannot use network namespaces ({os.strerror(ctypes.get_errno())}): zones need root")
