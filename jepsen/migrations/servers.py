"""PostgreSQL and one node on loopback. Both end with their context."""
import contextlib
import json
import os
import shutil
import signal
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import psycopg  # type: ignore[import-not-found, unused-ignore]

from benches.comparison.processes import ENVIRONMENT, RunError, wait_until
from tests.deployment import Caller, Options, free_port, running

CONNECTOR = "migrations"
PUBLICATION = f"flotilla_{CONNECTOR}"
STOP_TIMEOUT_SECONDS = 30
POSTGRES_SETTINGS = ["wal_level=logical", "listen_addresses=127.0.0.1", "unix_socket_directories=", "fsync=off", "timezone=UTC",
                     "shared_buffers=32MB", "log_statement=ddl"]

# The linters run without psycopg.
Connection = Any


@dataclass(frozen=True)
class Database:
    port: int

    @property
    def url(self) -> str:
        return f"postgresql://postgres:postgres@127.0.0.1:{self.port}/postgres"

    def connect(self) -> Connection:
        # A prepared statement would keep the types that the columns had before a migration.
        return psycopg.connect(self.url, autocommit=True, prepare_threshold=None, options="-c statement_timeout=30s")


@dataclass(frozen=True)
class Node:
    caller: Caller
    log: Path

    def command(self, *arguments: str) -> list[str]:
        return self.caller.command(*arguments)

    def run(self, *arguments: str) -> str:
        return self.caller.run(*arguments, timeout=60)

    def topics(self) -> set[str]:
        return {topic["name"] for topic in json.loads(self.run("topic", "list", "-o", "json"))["topics"]}


@contextlib.contextmanager
def postgres(directory: Path) -> Iterator[Database]:
    port = free_port()
    programs = Path(os.environ.get("PG_BIN", "/usr/lib/postgresql/15/bin"))
    # PostgreSQL does not run as root.
    user = "nobody" if os.geteuid() == 0 else None
    directory.mkdir()
    if user:
        shutil.chown(directory, user)
    (directory / "password").write_text("postgres")
    initdb = [str(programs / "initdb"), "-D", "data", "-U", "postgres", "-A", "scram-sha-256", "--pwfile", "password", "-E", "UTF8",
              "--locale", "C", "--no-sync"]
    done = subprocess.run(initdb, cwd=directory, user=user, capture_output=True, text=True, timeout=120, check=False)
    if done.returncode:
        raise RunError(f"initdb failed: {done.stderr}")
    command = [str(programs / "postgres"), "-D", "data", "-p", str(port), *(f"--{setting}" for setting in POSTGRES_SETTINGS)]
    with server(command, directory, "ready to accept connections", signal.SIGQUIT, user):
        yield Database(port)


@contextlib.contextmanager
def single_node(binary: Path, directory: Path) -> Iterator[Node]:
    with running(binary, Options(settings={"outbound.allowed_networks": "127.0.0.0/8"}), directory) as deployment:
        yield Node(deployment.admin, deployment.nodes[0].log)


@contextlib.contextmanager
def server(command: list[str], directory: Path, ready_text: str, stop_signal: int, user: str | None = None) -> Iterator[None]:
    log = directory / "server.log"
    with log.open("w") as output:
        process = subprocess.Popen(command, cwd=directory, user=user, env=ENVIRONMENT, stdin=subprocess.DEVNULL, stdout=output,
                                   stderr=output, start_new_session=True)
    try:
        wait_until(f"{command[0]} is ready", lambda: process.poll() is not None or ready_text in log.read_text())
        if process.poll() is not None:
            raise RunError(f"{command[0]} ended with {process.returncode}: {log.read_text()[-1000:]}")
        yield
    finally:
        process.send_signal(stop_signal)
        try:
            process.wait(STOP_TIMEOUT_SECONDS)
        except subprocess.TimeoutExpired:
            os.killpg(process.pid, signal.SIGKILL)
            process.wait()
