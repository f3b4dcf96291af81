"""What a running node uses, according to the kernel."""

import contextlib
import ctypes
import os
import time
from pathlib import Path

from .errors import DeploymentError
from .node import Node

_libc = ctypes.CDLL(None)


def files(node: Node) -> dict[Path, os.stat_result]:
    """By their path in the data directory. Includes deleted files that are still open, because they keep their space."""
    found = {}
    for directory, _, names in os.walk(node.data):
        for name in names:
            path = Path(directory, name)
            with contextlib.suppress(FileNotFoundError):
                found[path.relative_to(node.data)] = path.stat()
    for descriptor in descriptors(node):
        with contextlib.suppress(FileNotFoundError):
            path = descriptor.readlink()
            if path.is_relative_to(node.data) and path.name.endswith(" (deleted)"):
                found[path.relative_to(node.data)] = descriptor.stat()
    return found


def descriptors(node: Node) -> list[Path]:
    return list(Path(f"/proc/{_pid(node)}/fd").iterdir())


def memory_bytes(node: Node) -> int:
    """Resident memory, without the binary and the page cache."""
    status = dict(line.split(":", 1) for line in Path(f"/proc/{_pid(node)}/status").read_text().splitlines())
    return int(status["RssAnon"].split()[0]) * 1024


def cpu_seconds(node: Node) -> float:
    """Since the last start. `Node.usage` counts ticks of 10 ms, which are too coarse for an idle node."""
    clock = ctypes.c_int()
    if error := _libc.clock_getcpuclockid(_pid(node), ctypes.byref(clock)):
        raise DeploymentError(f"cannot read the processor time of node {node.number}: {os.strerror(error)}")
    return time.clock_gettime(clock.value)


def write_call_bytes(node: Node) -> int:
    """The bytes that the process has passed to write calls."""
    counters = dict(line.split(": ") for line in Path(f"/proc/{_pid(node)}/io").read_text().splitlines())
    return int(counters["wchar"])


def _pid(node: Node) -> int:
    if not node.process or not node.process.is_running():
        raise DeploymentError(f"node {node.number} is not running")
    return node.process.pid
