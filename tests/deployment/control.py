"""Lets a command inside the deployment cause faults: `nodectl kill 2`."""

import os
import select
import shlex
import subprocess
from collections.abc import Callable
from typing import Any

from .deployment import Deployment
from .errors import DeploymentError
from .node import Node

ACTIONS: dict[str, Callable[[Node], None]] = {
    "kill": Node.kill,
    "stop": Node.stop,
    "start": Node.start,
    "pause": Node.pause,
    "resume": Node.resume,
}
POLL_SECONDS = 0.1

# A shell script starts within a millisecond, so its caller knows when the fault began.
SCRIPT = """#!/bin/sh
echo "$*" >{requests}
read -r error <{responses}
[ -z "$error" ] || {{ echo "nodectl: $error" >&2; exit 1; }}
"""


class Control:
    """Serves one call at a time, through two named pipes."""

    def __init__(self, deployment: Deployment) -> None:
        self._deployment = deployment
        # Has the programs `nodectl` and `flotilla`.
        self.directory = deployment.directory / "bin"
        self.directory.mkdir()
        (self.directory / "flotilla").symlink_to(deployment.binary)
        self._requests = self.directory / "requests"
        self._responses = self.directory / "responses"
        os.mkfifo(self._requests)
        os.mkfifo(self._responses)
        script = self.directory / "nodectl"
        script.write_text(SCRIPT.format(requests=shlex.quote(str(self._requests)), responses=shlex.quote(str(self._responses))))
        script.chmod(0o700)

    def serve_until_exit(self, command: subprocess.Popen[Any]) -> int:
        """Returns the exit status of the command."""
        # A pipe that is open for reading and writing never waits for its other end.
        with self._requests.open("r+b", buffering=0) as requests, self._responses.open("r+b", buffering=0) as responses:
            while (status := command.poll()) is None:
                if select.select([requests], [], [], POLL_SECONDS)[0]:
                    error = self._handle(requests.readline().decode().split())
                    responses.write(f"{' '.join(error.split())}\n".encode())
        return status

    def _handle(self, words: list[str]) -> str:
        """Returns the error message, which is empty after a success."""
        nodes = {str(node.number): node for node in self._deployment.nodes}
        try:
            match words:
                case [action, number] if action in ACTIONS and number in nodes:
                    ACTIONS[action](nodes[number])
                case ["round-trip", milliseconds] if milliseconds.isdecimal():
                    self._deployment.set_round_trip(int(milliseconds))
                case _:
                    return f"usage: nodectl {'|'.join(ACTIONS)} {'|'.join(nodes)}, or nodectl round-trip MILLISECONDS"
        except DeploymentError as error:
            return str(error)
        return ""
