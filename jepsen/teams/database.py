"""A PostgreSQL server with one table for each team."""
import contextlib
import os
import shutil
import signal
import subprocess
import tempfile
import threading
from collections.abc import Iterator
from pathlib import Path

from benches.comparison.processes import RunError, run, wait_until
from tests.deployment import free_port


class Database:
    def __init__(self, url: str, psql: subprocess.Popen[str]) -> None:
        self.url = url
        self.psql = psql
        self.lock = threading.Lock()

    def execute(self, statement: str) -> None:
        assert self.psql.stdout
        with self.lock:
            print(f"{statement};", file=self.psql.stdin, flush=True)
            if not self.psql.stdout.readline():
                raise RunError(f"PostgreSQL has refused {statement}")


@contextlib.contextmanager
def database(log: Path) -> Iterator[Database]:
    programs = Path(os.environ.get("PG_BIN") or run("pg_config", "--bindir").strip())
    # PostgreSQL does not run as root.
    user = "postgres" if os.geteuid() == 0 else None
    port = free_port()
    url = f"postgres://postgres@127.0.0.1:{port}/postgres"
    with contextlib.ExitStack() as stack:
        data = stack.enter_context(tempfile.TemporaryDirectory(prefix="flotilla-chaos-postgres-"))
        output = stack.enter_context(log.open("w"))
        if user:
            shutil.chown(data, user)
        subprocess.run([programs / "initdb", "--no-sync", "--auth=trust", "--username=postgres", "--encoding=UTF8", data],
                       user=user, cwd=data, stdout=output, stderr=output, check=True)
        settings = [f"--port={port}", "--listen_addresses=127.0.0.1", "--unix_socket_directories=", "--wal_level=logical", "--fsync=off"]
        server = stack.enter_context(subprocess.Popen([programs / "postgres", "-D", data, *settings], user=user, cwd=data, stderr=output))
        stack.callback(server.send_signal, signal.SIGQUIT)
        wait_until("PostgreSQL is ready", lambda: subprocess.call([programs / "pg_isready", "--quiet", "--dbname", url]) == 0, 0.5)
        psql = stack.enter_context(subprocess.Popen([programs / "psql", "--no-psqlrc", "--set=ON_ERROR_STOP=1", url], text=True,
                                                    stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=output))
        yield Database(url, psql)
