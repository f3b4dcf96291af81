"""One PostgreSQL server for all columns."""

import os
import pwd
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.deployment import free_port

from .waiting import wait_until

SETTINGS = (
    "listen_addresses=127.0.0.1",
    "unix_socket_directories=",
    "wal_level=logical",
    "max_wal_senders=40",
    "max_replication_slots=40",
    "fsync=off",
)


class Postgres:
    def __init__(self) -> None:
        self.port = free_port()
        self.url = f"postgres://postgres@127.0.0.1:{self.port}/postgres"
        self.programs = find_programs()

    @contextmanager
    def running(self, log_file: Path) -> Iterator[None]:
        # PostgreSQL refuses to run as root.
        user = pwd.getpwnam("nobody").pw_uid if os.geteuid() == 0 else None
        with tempfile.TemporaryDirectory(prefix="crossings-postgres-") as data, log_file.open("w") as log:
            if user is not None:
                shutil.chown(data, user)
            initdb = [
                str(self.programs / "initdb"),
                "--username=postgres",
                "--auth=trust",
                "--encoding=UTF8",
                "--locale=C",
                "--no-sync",
                data,
            ]
            subprocess.run(initdb, user=user, cwd=data, stdout=log, stderr=log, check=True)
            command = [str(self.programs / "postgres"), "-D", data, f"--port={self.port}", *(f"--{setting}" for setting in SETTINGS)]
            with subprocess.Popen(command, user=user, cwd=data, stdout=log, stderr=log) as server:
                try:
                    wait_until("PostgreSQL is ready", lambda: "ready to accept connections" in log_file.read_text())
                    yield
                finally:
                    server.send_signal(signal.SIGQUIT)

    def execute(self, statement: str) -> None:
        command = [str(self.programs / "psql"), "--no-psqlrc", "--quiet", "--command", statement, self.url]
        subprocess.run(command, check=True)


def find_programs() -> Path:
    """The programs in PG_BIN, or else those of the newest version."""
    if "PG_BIN" in os.environ:
        return Path(os.environ["PG_BIN"])
    versions = list(Path("/usr/lib/postgresql").glob("[0-9][0-9]/bin"))
    if not versions:
        raise SystemExit("PostgreSQL was not found: install it, or set PG_BIN")
    return max(versions)
