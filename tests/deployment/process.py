"""A program that runs in the background."""

import os
import signal
import subprocess
from dataclasses import dataclass
from pathlib import Path

from .errors import DeploymentError
from .waiting import TIMEOUT_SECONDS


@dataclass(frozen=True)
class Usage:
    cpu_seconds: float = 0
    # Sent to the storage layer. Files that were deleted before they reached the disk do not count.
    bytes_written: int = 0

    def __add__(self, other: "Usage") -> "Usage":
        return Usage(self.cpu_seconds + other.cpu_seconds, self.bytes_written + other.bytes_written)

    def __sub__(self, other: "Usage") -> "Usage":
        return Usage(self.cpu_seconds - other.cpu_seconds, self.bytes_written - other.bytes_written)


class Process:
    def __init__(self, popen: subprocess.Popen[bytes], log: Path, cgroup: Path | None) -> None:
        self.popen = popen
        self.pid = popen.pid
        self.log = log
        # None if the kernel enforces no memory limit.
        self.cgroup = cgroup

    def is_running(self) -> bool:
        return self.popen.poll() is None

    def kill(self) -> None:
        self.popen.kill()
        self.popen.wait()

    def stop(self) -> int:
        """Sends SIGTERM, and returns the exit status."""
        self.popen.terminate()
        self.resume()
        return self.wait()

    def wait(self, timeout: float = TIMEOUT_SECONDS) -> int:
        try:
            return self.popen.wait(timeout)
        except subprocess.TimeoutExpired:
            raise DeploymentError(f"the process of {self.log.name} still runs after {timeout:.0f} s:\n{self.log_tail()}") from None

    def pause(self) -> None:
        self.popen.send_signal(signal.SIGSTOP)

    def resume(self) -> None:
        self.popen.send_signal(signal.SIGCONT)

    def usage(self) -> Usage:
        """Since the start, without running child processes."""
        if not self.is_running():
            raise DeploymentError(f"the process of {self.log.name} has exited with {self.popen.returncode}:\n{self.log_tail()}")
        return usage_of(self.pid)

    def log_tail(self, line_count: int = 15) -> str:
        return "\n".join(self.log.read_text(errors="replace").splitlines()[-line_count:])


def usage_of(pid: int) -> Usage:
    # The name of the program is in parentheses, and can contain spaces.
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    ticks = int(fields[11]) + int(fields[12])
    counters = dict(line.split(": ") for line in Path(f"/proc/{pid}/io").read_text().splitlines())
    return Usage(ticks / os.sysconf("SC_CLK_TCK"), int(counters["write_bytes"]) - int(counters["cancelled_write_bytes"]))
