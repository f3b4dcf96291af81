"""A place where programs run: the machine itself, or a network namespace."""

import contextlib
import os
import subprocess
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from .cgroup import DiskLimit, create_cgroup, limit_disk
from .errors import CommandError, DeploymentError
from .guardian import Guardian
from .namespace import Namespace
from .process import Process
from .waiting import TIMEOUT_SECONDS


class Host:
    """Its programs end with the deployment, and so do their children, unless they leave the process group."""

    def __init__(self, address: str, guardian: Guardian, namespace: Namespace | None = None) -> None:
        self.address = address
        self._guardian = guardian
        self._namespace = namespace
        self._children: list[subprocess.Popen[Any]] = []

    def entered(self) -> contextlib.AbstractContextManager[None]:
        """Sockets, threads and processes that this thread creates in the block are on this host, and stay there."""
        return self._namespace.entered() if self._namespace else contextlib.nullcontext()

    def popen(self, command: Sequence[object], *, environment: Mapping[str, str] | None = None, **options: Any) -> subprocess.Popen[Any]:
        """Takes the options of `subprocess.Popen`. `environment` is added to the inherited one."""
        # A variable such as FLOTILLA_CONFIG would change what is tested.
        inherited = {name: value for name, value in os.environ.items() if not name.startswith("FLOTILLA_")}
        variables = {**inherited, **(environment or {})}
        defaults: dict[str, Any] = {"stdin": subprocess.DEVNULL, "env": variables, "process_group": self._guardian.process_group}
        with self.entered():
            child = subprocess.Popen([str(word) for word in command], **(defaults | options))
        self._children.append(child)
        return child

    def run(
        self, command: Sequence[object], *, environment: Mapping[str, str] | None = None, stdin: str = "", timeout: float = TIMEOUT_SECONDS
    ) -> str:
        """Returns stdout. Raises CommandError unless the program succeeds."""
        words = [str(word) for word in command]
        pipe = subprocess.PIPE
        with self.popen(words, environment=environment, stdin=pipe, stdout=pipe, stderr=pipe, text=True) as child:
            try:
                stdout, stderr = child.communicate(stdin, timeout)
            except subprocess.TimeoutExpired:
                raise DeploymentError(f"{' '.join(words)[:300]} still ran after {timeout:.0f} s") from None
            finally:
                child.kill()
        if child.returncode != 0:
            raise CommandError(words, child.returncode, stdout, stderr)
        return str(stdout)

    def start(
        self, command: Sequence[object], log: Path, *, environment: Mapping[str, str] | None = None, memory_bytes: int | None = None
    ) -> Process:
        """Starts a program in the directory of `log`, and appends its output to that file."""
        cgroup = self._limit_memory(memory_bytes, log.stem) if memory_bytes else None
        if cgroup:
            command = ["sh", "-c", 'echo $$ >"$0" && exec "$@"', cgroup / "cgroup.procs", *command]
        with log.open("ab") as output:
            return Process(self.popen(command, environment=environment, stdout=output, stderr=output, cwd=log.parent), log, cgroup)

    def limit_disk(self, process: Process, limit: DiskLimit) -> None:
        """Limits the disk that has the log of the process, which needs a memory limit."""
        if not process.cgroup:
            raise DeploymentError(f"the disk of {process.log.stem} cannot be limited, because it has no cgroup")
        limit_disk(process.pid, process.log.parent, limit, self._guardian)

    def close(self) -> None:
        for child in self._children:
            child.kill()
        for child in self._children:
            child.wait()

    def _limit_memory(self, memory_bytes: int, name: str) -> Path | None:
        try:
            return create_cgroup(memory_bytes, self._guardian)
        except OSError as error:
            if os.environ.get("NO_SKIPS"):
                raise
            print(f"warning: the memory limit of {name} is NOT enforced, because no cgroup can be created: {error}", file=sys.stderr)
            return None
