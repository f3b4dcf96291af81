"""HAProxy on the host of the clients."""
import contextlib
import socket
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from tests.deployment.host import Host
from tests.deployment.waiting import wait_until

HEAD = """\
global
    stats socket unix@{control} level admin
defaults
    timeout connect 2s
    timeout client 5m
    timeout server 5m
"""


@dataclass(frozen=True)
class Balancer:
    control: Path

    def command(self, line: str) -> str:
        with socket.socket(socket.AF_UNIX) as connection:
            connection.connect(str(self.control))
            connection.sendall(line.encode() + b"\n")
            return connection.makefile().read()


@contextlib.contextmanager
def balancer(host: Host, directory: Path, name: str, sections: str) -> Iterator[Balancer]:
    control = directory / f"{name}.sock"
    control.unlink(missing_ok=True)
    settings = directory / f"{name}.cfg"
    settings.write_text(HEAD.format(control=control) + sections)
    process = host.start(["haproxy", "-db", "-f", settings], directory / f"{name}.log")
    try:
        wait_until(f"HAProxy runs with {settings}", control.exists)
        yield Balancer(control)
    finally:
        process.kill()
