"""Removes the processes, cgroups and files of a deployment, even if the harness is killed.

The guardian is this file, run as a program in its own session. It reads what to remove from a pipe, and begins when the pipe is closed.
"""

import contextlib
import json
import os
import shutil
import signal
import subprocess
import sys
import time
from pathlib import Path

REMOVAL_TIMEOUT_SECONDS = 60


class Guardian:
    def __init__(self) -> None:
        # Keeps the process group alive while it has no other member.
        self._group_leader = subprocess.Popen(["cat"], stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, process_group=0)
        self.process_group = self._group_leader.pid
        command = [sys.executable, "-I", "-S", __file__, str(self.process_group)]
        self._process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, text=True, start_new_session=True)

    def remove_later(self, directory: Path) -> None:
        """Call it before the directory or cgroup is created."""
        print(json.dumps(str(directory)), file=self._process.stdin, flush=True)

    def close(self) -> bool:
        """Returns whether everything was removed."""
        self._process.communicate()
        self._group_leader.communicate()
        return self._process.returncode == 0


def remove(directory: Path) -> None:
    """Retries, because killed processes take a moment to end."""
    deadline = time.monotonic() + REMOVAL_TIMEOUT_SECONDS
    while directory.exists():
        try:
            if (directory / "cgroup.procs").exists():
                directory.rmdir()
            else:
                shutil.rmtree(directory)
        except OSError:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.05)


def main() -> None:
    for stop_signal in signal.SIGHUP, signal.SIGINT, signal.SIGTERM:
        signal.signal(stop_signal, signal.SIG_IGN)
    directories = [Path(json.loads(line)) for line in sys.stdin]
    with contextlib.suppress(ProcessLookupError):
        os.killpg(int(sys.argv[1]), signal.SIGKILL)
    for directory in directories:
        remove(directory)


if __name__ == "__main__":
    main()
