"""The clusters of one command. Each starts at its first use, and runs until no further row needs it.

Idle clusters are not paused, because their timers would expire, and they would elect new leaders at the start of their next run.
"""
import contextlib
import os
import shutil
import sys
import tempfile
import time
from collections.abc import Collection, Iterator
from pathlib import Path
from typing import Self

from . import machine, tools
from .flotilla import Flotilla
from .java import JavaClients
from .options import Options
from .processes import RunError

SYSTEMS = ("flotilla", "kafka", "baseline", "build", "no-sync", "floor")
QUIET_CORES = 0.3
QUIET_SAMPLE_SECONDS = 0.2
QUIET_SAMPLES_MAX = 8
NEW_NODE_SECONDS = 10


class Session:
    def __init__(self, options: Options, parent: Path) -> None:
        self.options = options
        self.stack = contextlib.ExitStack()
        parent.mkdir(parents=True, exist_ok=True)
        self.directory = Path(self.stack.enter_context(tempfile.TemporaryDirectory(prefix="bench-", dir=parent))).resolve()
        self.java = JavaClients(self.stack)
        self.clusters: dict[str, Flotilla] = {}
        # The use of the processors just before each run.
        self.background_cores: list[float] = []

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        with self.stack:
            self.keep_only(())

    def cluster(self, system: str) -> Flotilla:
        if system not in self.clusters:
            print(f"  starting {system}", file=sys.stderr, flush=True)
            cluster = Flotilla(self.new_directory(), self.binary(system), self.label(system), syncs=system != "no-sync")
            self.clusters[system] = cluster.__enter__()
        return self.clusters[system]

    def binary(self, system: str) -> Path:
        binary = {"build": self.options.build, "baseline": self.options.baseline}.get(system, self.options.binary)
        assert binary
        return binary

    def new_directory(self) -> Path:
        return Path(tempfile.mkdtemp(dir=self.directory))

    @contextlib.contextmanager
    def scratch_directory(self) -> Iterator[Path]:
        with tempfile.TemporaryDirectory(dir=self.directory) as directory:
            yield Path(directory)

    def label(self, column: str) -> str:
        labels = {"flotilla": "Flotilla", "kafka": f"Kafka {tools.KAFKA_VERSION}", "baseline": f"Flotilla {self.options.baseline_name}",
                  "no-sync": "Flotilla without fsync", "build": "Flotilla of `make build`", "floor": "Floor"}
        return labels.get(column, column)

    def keep_only(self, systems: Collection[str]) -> None:
        for name in set(self.clusters) - set(systems):
            self.clusters.pop(name).__exit__()

    def settle(self) -> None:
        """Keeps the work that the previous run has left behind out of the next one."""
        os.sync()
        for _ in range(QUIET_SAMPLES_MAX):
            if (cores := machine.busy_cores(QUIET_SAMPLE_SECONDS)) < QUIET_CORES:
                break
        self.background_cores.append(cores)

    def require_disk(self, megabytes: float) -> None:
        if (free := shutil.disk_usage(self.directory).free / 1e6) < megabytes:
            raise RunError(f"{megabytes:,.0f} MB are needed in {self.directory.parent}, but {free:,.0f} MB are free")

    def wait_for_age(self, cluster: Flotilla) -> None:
        """The memory of a new node grows during its first seconds."""
        time.sleep(max(0, cluster.ready_at + NEW_NODE_SECONDS - time.monotonic()))
