"""Observes the nodes during a load."""
import concurrent.futures
import re
from collections.abc import Callable
from typing import TypeVar

from benches.comparison.processes import run

Sample = TypeVar("Sample")
INTERVAL_SECONDS = 0.2


def sample_during(load: Callable[[], object], sample: Callable[[], Sample]) -> list[Sample]:
    """The last sample follows the load."""
    samples = []
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        running = pool.submit(load)
        while concurrent.futures.wait([running], INTERVAL_SECONDS).not_done:
            samples.append(sample())
        running.result()
    return [*samples, sample()]


def received_bytes(pid: int) -> dict[str, int]:
    """For each open TCP connection of a process."""
    listed = run("ss", "--tcp", "--info", "--numeric", "--processes", "--extended", "--oneline")
    return {inode: int(size) for inode, size in re.findall(rf"pid={pid},.* ino:(\d+).* bytes_received:(\d+)", listed)}
