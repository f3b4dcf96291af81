"""The rate of a producer with the archive on and off, in alternating turns."""
import os
import time
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from benches.comparison import machine
from benches.comparison.flotilla import Flotilla

from .figures import Figure, spread
from .nodes import ArchivedCluster
from .options import Options, records_in
from .seaweed import Store

PARTITIONS = 12
# The nodes go on sealing after the last acknowledgement.
SEALING_SECONDS = 2


class Turn(NamedTuple):
    """Seconds. CPU time is divided by the number of processors."""

    elapsed: float
    store: float
    # Of the nodes, after the last acknowledgement.
    deferred: float


def measure(options: Options, store: Store, directory: Path) -> Iterator[Figure]:
    count = records_in(options.produce_megabytes)
    (directory / "off").mkdir()
    with ArchivedCluster(directory / "on", options.binary, store) as archived, Flotilla(directory / "off", options.binary) as plain:
        clusters = [archived, plain]
        for cluster in clusters:
            run_turn(cluster, store, count // 3)
        pairs = []
        for _ in range(options.produce_turns):
            turns = {cluster: run_turn(cluster, store, count) for cluster in clusters}
            pairs.append((turns[archived], turns[plain]))
            clusters.reverse()
    yield Figure("produce with the archive off, MB/s", spread([options.produce_megabytes / off.elapsed for _, off in pairs]))
    yield Figure("produce, on to off, raw", spread([off.elapsed / on.elapsed for on, off in pairs], 2))
    aside = [(off.elapsed - off.store) / (on.elapsed - on.store) for on, off in pairs]
    yield Figure("produce, on to off, without the store's CPU time", spread(aside, 2), "0.85", "0.95")
    whole = [(off.elapsed - off.store + off.deferred) / (on.elapsed - on.store + on.deferred) for on, off in pairs]
    yield Figure("the same, with the work after the last acknowledgement", spread(whole, 2))


def run_turn(cluster: Flotilla, store: Store, count: int) -> Turn:
    processors = len(os.sched_getaffinity(0))
    with cluster.topic(PARTITIONS) as topic:
        os.sync()
        store_before = machine.cpu_seconds(store.pid)
        elapsed = count / cluster.produce(topic, count)["rate"]
        store_seconds, nodes_before = machine.cpu_seconds(store.pid) - store_before, cluster.cpu_seconds()
        time.sleep(SEALING_SECONDS)
        if isinstance(cluster, ArchivedCluster):
            cluster.wait_until_archived(topic, count)
        return Turn(elapsed, store_seconds / processors, (cluster.cpu_seconds() - nodes_before) / processors)
