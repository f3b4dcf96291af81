"""One node, across all its starts."""

import shutil
from pathlib import Path

from .errors import DeploymentError
from .host import Host
from .options import Options
from .process import Process, Usage

# Rust's own report has this text, and so has that of the server's panic hook, in both log formats.
PANIC = "panicked at"


class Node:
    def __init__(self, number: int, binary: Path, directory: Path, host: Host, ports: dict[str, int], options: Options) -> None:
        self.number = number
        self.host = host
        self.ports = ports
        self.data = directory / f"node-{number}"
        self.log = directory / f"node-{number}.log"
        # Changes of these two apply at the next start.
        self.binary = binary
        self.settings: dict[str, object] = {"node.id": number, "node.data_dir": self.data}
        self.settings |= {f"listen.{name}": self.address(name) for name in ports}
        # None while the node is meant to be down.
        self.process: Process | None = None
        self.is_paused = False
        self._options = options
        self._earlier_usage = Usage()
        self._exits: list[str] = []

    def address(self, port: str) -> str:
        """`port` is client, peer, http, text, kafka or registry."""
        return f"{self.host.address}:{self.ports[port]}"

    def arguments(self) -> list[str]:
        return [f"--set={name}={value}" for name, value in self.settings.items()]

    def start(self) -> None:
        """Does not wait until the node is ready."""
        if self.process:
            raise DeploymentError(f"node {self.number} is already started")
        command = [*self._options.wrapper, self.binary, "server", *self.arguments()]
        self.process = self.host.start(command, self.log, environment=self._options.environment, memory_bytes=self._options.memory_bytes)

    def kill(self) -> None:
        if process := self._release():
            process.kill()

    def stop(self) -> None:
        """Sends SIGTERM. The run fails unless the node exits with 0."""
        process = self._release()
        if process and (status := process.stop()) != 0:
            self._exits.append(f"node {self.number} exited with {status} after SIGTERM:\n{process.log_tail()}")

    def wait_for_exit(self) -> int:
        """For a node that is expected to exit by itself. Returns its exit status."""
        status = self._started().wait()
        self.process = None
        return status

    def pause(self) -> None:
        self._started().pause()
        self.is_paused = True

    def resume(self) -> None:
        self._started().resume()
        self.is_paused = False

    def wipe(self) -> None:
        """Kills the node, and deletes its data."""
        self.kill()
        shutil.rmtree(self.data)

    def usage(self) -> Usage:
        """The sum over all starts."""
        return self._earlier_usage + (self.process.usage() if self.process else Usage())

    def exits(self) -> list[str]:
        """Describes each time that the node exited unasked, or failed to stop."""
        process = self.process
        # Another thread may have killed the node meanwhile.
        if process and not process.is_running() and self.process is process:
            return [*self._exits, self._describe_exit(process)]
        return list(self._exits)

    def panics(self) -> list[str]:
        return [f"node {self.number} panicked: {panic}" for panic in panics_in(self.log)] if self.log.exists() else []

    def _started(self) -> Process:
        if not self.process:
            raise DeploymentError(f"node {self.number} is not started")
        return self.process

    def _release(self) -> Process | None:
        """Marks the node as down. Returns its process if that still runs."""
        process = self.process
        self.process = None
        self.is_paused = False
        if not process:
            return None
        if not process.is_running():
            self._exits.append(self._describe_exit(process))
            return None
        if Path(f"/proc/{process.pid}/io").exists():
            self._earlier_usage += process.usage()
        return process

    def _describe_exit(self, process: Process) -> str:
        status = process.popen.returncode
        hint = " (SIGKILL, as at its memory limit)" if status == -9 and process.cgroup else ""
        return f"node {self.number} exited unasked with {status}{hint}:\n{process.log_tail()}"


def panics_in(log: Path) -> list[str]:
    with log.open(errors="replace") as lines:
        # In Rust's own report, the message is on the next line.
        return [f"{line}{next(lines, '')}".strip() for line in lines if PANIC in line]
