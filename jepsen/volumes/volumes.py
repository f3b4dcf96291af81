"""The two directories of one node, and what an operator can do to them."""
import contextlib
import http.client
import os
import shutil
from collections.abc import Iterator
from http import HTTPStatus
from pathlib import Path
from typing import Literal

from tests.deployment import Deployment, DeploymentError, Node, wait_until

from .history import Outcome

Volume = Literal["data", "journal"]

SETTING = "storage.journal_dir"
# A move takes milliseconds for each file.
MOVE_POLL_SECONDS = 0.0002


class Volumes:
    def __init__(self, deployment: Deployment, node: Node) -> None:
        self.deployment = deployment
        self.node = node
        self.directories: dict[Volume, Path] = {"data": node.data, "journal": deployment.directory / f"journal-{node.number}"}

    def start(self) -> Outcome:
        """Waits until the node is ready or has exited."""
        self.node.start()
        wait_until(f"node {self.node.number} is ready or has exited", lambda: self.has_exited() or self.is_ready())
        if not self.has_exited():
            return "started"
        if (status := self.node.wait_for_exit()) <= 0:
            raise DeploymentError(f"node {self.node.number} has ended with {status}, which is no refusal")
        return "refused"

    def kill_if_running(self) -> None:
        """A node with a wrong volume may also exit after it was ready."""
        if self.has_exited():
            self.node.wait_for_exit()
        self.node.kill()

    def has_exited(self) -> bool:
        return self.node.process is not None and not self.node.process.is_running()

    def is_ready(self) -> bool:
        try:
            return self.deployment.admin.request("GET", "/readyz", node=self.node, timeout=10).status == HTTPStatus.OK
        except (OSError, http.client.HTTPException):
            return False

    def interrupt_move(self, share: float) -> bool:
        """Starts the node with the setting, and kills it when this share of the files is copied. Returns whether that was in time."""
        inner = self.node.data / "journal"
        outer = self.directories["journal"]
        # An earlier attempt has left files, which are replaced.
        mark = self.mark()
        goal = round(share * len(journal_files(inner)))

        def is_due() -> bool:
            has_begun = self.mark() != mark
            return self.has_exited() or (has_begun and len(journal_files(outer)) >= goal)

        self.node.settings[SETTING] = outer
        self.node.start()
        wait_until(f"node {self.node.number} moves its journal", is_due, interval=MOVE_POLL_SECONDS)
        self.node.kill()
        return bool(journal_files(inner))

    def mark(self) -> int | None:
        """Changes whenever the node marks its directories as belonging together. That of the data directory is written last."""
        try:
            return (self.node.data / "PAIR").stat().st_mtime_ns
        except FileNotFoundError:
            return None

    def wait_for_mark(self) -> None:
        previous = self.mark()
        self.deployment.wait_until(f"node {self.node.number} marks its volumes", lambda: self.mark() != previous)

    def snapshot(self, volume: Volume) -> Path:
        """Copies a directory of the running node as it is at one moment."""
        copy = self.deployment.directory / "snapshot"
        with self.frozen():
            shutil.copytree(self.directories[volume], copy)
        return copy

    def replace(self, volume: Volume, copy: Path) -> None:
        shutil.rmtree(self.directories[volume])
        copy.rename(self.directories[volume])

    def empty(self, *volumes: Volume) -> None:
        for volume in volumes:
            shutil.rmtree(self.directories[volume])
            self.directories[volume].mkdir()

    @contextlib.contextmanager
    def frozen(self) -> Iterator[None]:
        self.node.pause()
        try:
            if process := self.node.process:
                # The signal is sent before all threads have stopped.
                os.waitid(os.P_PID, process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
            yield
        finally:
            self.node.resume()


def journal_files(directory: Path) -> list[Path]:
    return list(directory.glob("*.log"))
