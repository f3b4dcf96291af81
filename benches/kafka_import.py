"""Measures `flotilla import kafka` beside MirrorMaker 2, and the pause of the applications. README.md has the method."""
import argparse
import contextlib
import http.client
import json
import os
import random
import statistics
import time
from collections.abc import Iterator
from pathlib import Path

from jepsen.moving.command import Import
from jepsen.moving.java import VERSIONS, java
from jepsen.moving.librdkafka import admin, client, results
from jepsen.moving.source import Source
from jepsen.moving.writing import Sender
from tests.deployment import (
    REFERENCE,
    Deployment,
    DeploymentError,
    running,
    write_properties,
)
from tests.deployment.network import Zones

from .comparison import machine

CODECS = ("none", "lz4")
PREFIX = "shop.data-"
VALUE_BYTES = 1000
WORKER_ADDRESS = "127.0.0.1:18083"
PRODUCER_TUNING = {"batch.size": "524288", "linger.ms": "50", "buffer.memory": "268435456", "max.request.size": "4194304",
                   "send.buffer.bytes": "-1", "acks": "all", "enable.idempotence": "true"}
CONSUMER_TUNING = {"max.poll.records": "5000", "fetch.max.bytes": "16777216", "receive.buffer.bytes": "-1"}


class MirrorMaker:
    """One worker of Kafka Connect, which stays warm. Each copy is a new MirrorSourceConnector."""

    def __init__(self, source: Source, deployment: Deployment) -> None:
        self.source = source
        self.deployment = deployment
        self.admin = admin.AdminClient({**deployment.team.librdkafka(), "log_level": 0})
        self.target = deployment.team.java()
        converter = "org.apache.kafka.connect.converters.ByteArrayConverter"
        file = write_properties(deployment.directory / "mirror.properties", {
            **self.target, **prefixed("producer.", self.target | PRODUCER_TUNING),
            "key.converter": converter, "value.converter": converter, "header.converter": converter,
            "listeners": f"http://{WORKER_ADDRESS}", "plugin.discovery": "service_load", "offset.storage.file.filename": "mirror.offsets"})
        command = [*java(), "-Xms2g", "-Xmx2g", "org.apache.kafka.connect.cli.ConnectStandalone", file]
        self.process = deployment.clients.start(command, file.with_suffix(".log"))
        deployment.wait_until("MirrorMaker has started", self._is_ready, interval=0.5)

    def start(self, alias: str, codec: str) -> None:
        self._request("PUT", f"/connectors/{alias}/config", {
            "connector.class": "org.apache.kafka.connect.mirror.MirrorSourceConnector",
            "tasks.max": str(len(os.sched_getaffinity(0))),
            "topics": PREFIX + codec,
            **prefixed("source.cluster.", self.source.java | {"alias": alias}),
            **prefixed("target.cluster.", self.target | {"alias": "flotilla"}),
            **prefixed("source.consumer.", CONSUMER_TUNING),
            "producer.override.compression.type": codec,
            **{f"{work}.enabled": "false" for work in ("sync.topic.acls", "sync.topic.configs", "refresh.topics", "emit.offset-syncs")}})

    def stop(self, alias: str) -> None:
        self._request("DELETE", f"/connectors/{alias}")

    def _is_ready(self) -> bool:
        try:
            self._request("GET", "/health")
        except (OSError, DeploymentError):
            return False
        return True

    def _request(self, method: str, path: str, body: object = None) -> None:
        with contextlib.closing(http.client.HTTPConnection(WORKER_ADDRESS, timeout=60)) as connection:
            connection.request(method, path, json.dumps(body) if body else None, {"Content-Type": "application/json"})
            response = connection.getresponse()
            if response.status >= http.HTTPStatus.MULTIPLE_CHOICES:
                raise DeploymentError(f"MirrorMaker refuses {method} {path}: {response.read().decode()}")


class Benchmark:
    def __init__(self, source: Source, mirror_maker: MirrorMaker, options: argparse.Namespace) -> None:
        self.source = source
        self.deployment = source.deployment
        self.options = options
        self.partitions = range(options.partitions // len(CODECS))
        self.records: int = options.megabytes * 10**6 // VALUE_BYTES
        self.target = {**self.deployment.team.librdkafka(), "log_level": 0}
        self.admin = admin.AdminClient(self.target)
        self.mirror_maker = mirror_maker
        self.peak_mb = 0.0

    def run(self) -> None:
        for codec in CODECS:
            self.fill(codec)
        for codec in CODECS:
            ours, theirs = [], []
            for run in range(self.options.warm_ups + self.options.runs):
                with self.reported(f"{codec}, {'warm-up' if run < self.options.warm_ups else 'run'}") as figures:
                    theirs.append(self.mirror(codec, f"shop.{codec}{run}"))
                    ours.append(self.copy(codec))
                    figures += [f"MirrorMaker {theirs[-1]:.0f} MB/s", f"import {ours[-1]:.0f} MB/s"]
            rate, other = (statistics.median(rates[self.options.warm_ups:]) for rates in (ours, theirs))
            print(f"{codec}, medians: import {rate:.0f} MB/s, MirrorMaker {other:.0f} MB/s, ratio {rate / other:.2f}")
        for run in range(self.options.runs):
            self.switch(run)
        print(f"peak memory of the command: {self.peak_mb:.0f} MB")

    def fill(self, codec: str) -> None:
        """Half of each value is random."""
        self.source.create(PREFIX + codec, len(self.partitions), replicas=1)
        self.source.wait_until_in_sync()
        chance = random.Random(0)
        sender = Sender({**self.source.librdkafka, "compression.type": codec, "batch.size": self.options.batch_bytes, "linger.ms": 100})
        for number in range(self.records):
            value = chance.randbytes(VALUE_BYTES // 2).ljust(VALUE_BYTES)
            sender.send(PREFIX + codec, value, key=str(number), partition=number * len(self.partitions) // self.records)
        sender.flush()

    def mirror(self, codec: str, alias: str) -> float:
        """The rate in MB/s, from the first record in the target to the last one."""
        topic = f"{alias}.{PREFIX}{codec}"
        self.mirror_maker.deployment.team.run("--timeout=60s", "topic", "create", topic, "--partitions", len(self.partitions))
        ends = {client.TopicPartition(topic, index): admin.OffsetSpec.latest() for index in self.partitions}

        def stored() -> int:
            return sum(end.offset for end in results(self.mirror_maker.admin.list_offsets(ends)))

        self.mirror_maker.start(alias, codec)
        self.deployment.wait_until("MirrorMaker writes", stored, interval=0.1)
        started = time.monotonic()
        self.deployment.wait_until("MirrorMaker has copied everything", lambda: stored() >= self.records, timeout=1200, interval=0.2)
        seconds = time.monotonic() - started
        self.mirror_maker.stop(alias)
        results(self.mirror_maker.admin.delete_topics([topic]))
        return self.records * VALUE_BYTES / 1e6 / seconds

    def copy(self, codec: str) -> float:
        """The rate in MB/s of the whole command, which also checks the source and creates the topic."""
        command = Import(self.source, "copy", PREFIX + codec)
        started = time.monotonic()
        summary = command.run("copy")
        seconds = time.monotonic() - started
        if f"records: {self.records}," not in summary:
            raise DeploymentError(f"the copy is incomplete: {summary}")
        command.run("cancel")
        self.peak_mb = max(self.peak_mb, command.peak_mb)
        return self.records * VALUE_BYTES / 1e6 / seconds

    def switch(self, run: int) -> None:
        """Measures from the last acknowledgement of Kafka to the first one of Flotilla."""
        topics = [PREFIX + codec for codec in CODECS]
        offsets = [client.TopicPartition(topic, index, 1) for topic in topics for index in self.partitions]
        for number in range(self.options.groups):
            consumer = client.Consumer({**self.source.librdkafka, "group.id": f"shop.group-{number}"})
            consumer.commit(offsets=offsets, asynchronous=False)
            consumer.close()
        command = Import(self.source, f"switch-{run}", f"{PREFIX}*")
        copying = command.start("copy", "--follow")
        command.wait_until(copying, "the copy follows", lambda: command.copied_offsets(PREFIX) >= len(topics) * self.records)
        old = Sender(self.source.librdkafka)
        for offset in offsets:
            old.send(offset.topic, "last", partition=offset.partition)
        old.flush()
        started = time.monotonic()
        copying.stop()
        with self.reported("switch") as figures:
            summary = command.run("finish")
            finished = time.monotonic()
            # With idempotence, librdkafka waits for half a second before its first write.
            new = Sender({**self.target, "enable.idempotence": False, "acks": "all"})
            new.send(topics[0], "first", partition=0)
            new.flush()
            figures += [f"first write after {time.monotonic() - started:.2f} s", f"finish after {finished - started:.2f} s ({summary})"]
        self.peak_mb = max(self.peak_mb, command.peak_mb)
        results(self.admin.delete_topics(topics))

    @contextlib.contextmanager
    def reported(self, name: str) -> Iterator[list[str]]:
        figures: list[str] = []
        started = time.monotonic()
        before = self.foreign_cpu_seconds()
        yield figures
        cores = max(0, self.foreign_cpu_seconds() - before) / (time.monotonic() - started)
        print(f"{name}: {', '.join(figures)}; the kernel's threads and other programs used {cores:.2f} cores", flush=True)

    def foreign_cpu_seconds(self) -> float:
        assert isinstance(self.deployment.network, Zones)
        usages = [node.usage() for node in {*self.deployment.nodes, *self.mirror_maker.deployment.nodes}]
        usages += [process.usage() for process in (*self.source.processes.values(), self.mirror_maker.process)]
        usages.append(self.deployment.network.router_usage())
        own = sum(usage.cpu_seconds for usage in usages) + sum(os.times()[:4])
        return machine.ticks()[0] / os.sysconf("SC_CLK_TCK") - own


def prefixed(prefix: str, settings: dict[str, str]) -> dict[str, str]:
    return {prefix + name: value for name, value in settings.items()}


def main() -> None:
    parser = argparse.ArgumentParser("python3 -m benches.kafka_import", description=__doc__,
                                     formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("binary", type=Path, help="the program flotilla")
    parser.add_argument("--mirror-binary", type=Path, help="MirrorMaker writes to a second cluster with this program, on the same hosts")
    parser.add_argument("--kafka", choices=VERSIONS, default=VERSIONS[-1], help="the version of the brokers")
    parser.add_argument("--megabytes", type=int, default=600, help="of the values in each of the two topics")
    parser.add_argument("--partitions", type=int, default=200, help="of both topics together")
    parser.add_argument("--batch-bytes", type=int, default=16384, help="batch.size of the producer that fills Kafka")
    parser.add_argument("--groups", type=int, default=20, help="each has an offset in each partition")
    parser.add_argument("--warm-ups", type=int, default=1, help="copies of each topic that do not count")
    parser.add_argument("--runs", type=int, default=3, help="of each measurement")
    options = parser.parse_args()
    # The hosts of the deployment cannot download anything.
    java()
    java(options.kafka)
    with running(options.binary, REFERENCE) as deployment, deployment.clients.entered(), contextlib.ExitStack() as stack:
        print(machine.describe(deployment.directory), flush=True)
        mirror_target = deployment
        if options.mirror_binary:
            mirror_target = stack.enter_context(Deployment(options.mirror_binary, REFERENCE, beside=deployment))
            mirror_target.start()
            mirror_target.team = mirror_target.create_key("mirror", "all topic:shop.*")
        source = Source(deployment, options.kafka)
        Benchmark(source, MirrorMaker(source, mirror_target), options).run()


if __name__ == "__main__":
    main()
