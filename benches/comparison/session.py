"""The clusters of one command. Each starts at its first use, and runs until no further row needs it.

Idle clusters are not paused, because their timers would expire, and they would elect new leaders at the start of their next run.
"""
import contextlib
import os
import shutil
import sys
import tempfile
import time
from collections.abc import Collection
from pathlib import Path
from typing import Self

from . import machine
from .cluster import Cluster, KafkaProtocolCluster
from .flotilla import Flotilla
from .kafka import JavaClients, Kafka
from .nats import Nats
from .options import Options
from .processes import RunError

SYSTEMS = ("flotilla", "kafka", "kafka-flush", "nats", "karapace", "baseline", "build", "no-sync", "floor")
QUIET_CORES = 0.3
QUIET_SAMPLE_SECONDS = 0.2
QUIET_SAMPLES_MAX = 8


class Session:
    def __init__(self, options: Options, parent: Path) -> None:
        self.options = options
        self.stack = contextlib.ExitStack()
        parent.mkdir(parents=True, exist_ok=True)
        self.directory = Path(self.stack.enter_context(tempfile.TemporaryDirectory(prefix="bench-", dir=parent))).resolve()
        self.java = JavaClients(self.stack)
        self.clusters: dict[str, Cluster] = {}
        self.is_kafka_warm = False
        # The use of the processors just before each run.
        self.background_cores: list[float] = []

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        with self.stack:
            self.keep_only(())

    def cluster(self, system: str) -> Cluster:
        name = cluster_name(system)
        if name not in self.clusters:
            print(f"  starting {name}", file=sys.stderr, flush=True)
            self.clusters[name] = self.new_cluster(name).__enter__()
        return self.clusters[name]

    def kafka_protocol(self, system: str) -> KafkaProtocolCluster:
        cluster = self.cluster(system)
        assert isinstance(cluster, KafkaProtocolCluster)
        if isinstance(cluster, Kafka) and not self.is_kafka_warm:
            print("  warming up the JVMs", file=sys.stderr, flush=True)
            with cluster.topic(12) as topic:
                self.java.run("steady", cluster.addresses, topic, 10_000, 0, int(10_000 * self.options.warm_up_seconds))
            self.is_kafka_warm = True
        return cluster

    def new_cluster(self, name: str) -> Cluster:
        directory = self.new_directory()
        if name == "kafka":
            self.is_kafka_warm = False
            return Kafka(directory, self.java)
        if name == "nats":
            return Nats(directory)
        if name == "build":
            assert self.options.build
            return Flotilla(directory, self.options.build, self.label(name))
        if name == "baseline":
            assert self.options.baseline
            return Flotilla(directory, self.options.baseline, self.label(name))
        return Flotilla(directory, self.options.binary, self.label(name), syncs=name != "no-sync")

    def new_directory(self) -> Path:
        return Path(tempfile.mkdtemp(dir=self.directory))

    def label(self, column: str) -> str:
        labels = {"flotilla": "Flotilla", "kafka": Kafka.label, "kafka-flush": "Kafka, flush.messages=1", "nats": Nats.label,
                  "baseline": f"Flotilla {self.options.baseline_name}", "no-sync": "Flotilla without fsync",
                  "build": "Flotilla of `make build`", "floor": "Floor", "karapace": "Karapace"}
        return labels.get(column, column)

    def keep_only(self, systems: Collection[str]) -> None:
        for name in set(self.clusters) - set(map(cluster_name, systems)):
            self.clusters.pop(name).__exit__()

    def settle(self) -> None:
        """Keeps the work that the previous run has left behind out of the next one: Kafka and NATS do not sync."""
        os.sync()
        for _ in range(QUIET_SAMPLES_MAX):
            if (cores := machine.busy_cores(QUIET_SAMPLE_SECONDS)) < QUIET_CORES:
                break
        self.background_cores.append(cores)

    def require_disk(self, megabytes: float) -> None:
        if (free := shutil.disk_usage(self.directory).free / 1e6) < megabytes:
            raise RunError(f"{megabytes:,.0f} MB are needed in {self.directory.parent}, but {free:,.0f} MB are free")

    def wait_for_age(self, cluster: Cluster) -> None:
        """The memory of a new node grows during its first seconds."""
        time.sleep(max(0, cluster.ready_at + min(10, self.options.warm_up_seconds) - time.monotonic()))


def cluster_name(system: str) -> str:
    """`flush.messages` is a setting of a topic, so both ways of running Kafka use the same nodes."""
    return "kafka" if system == "kafka-flush" else system
