"""The steps and faults of a run."""
import random
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from tests.deployment import Process

from . import checker, reading, writing
from .applications import Applications
from .command import Import
from .source import BROKERS, Source
from .writing import BULK, CODECS, OTHER_PARTITIONS, PAYMENTS, STOCK, Sender, Writer

# The rate is limited so that the copy outlasts its faults.
COPY_SECONDS_MIN = 40
MEMORY_MB_MAX = 256
CONFLICT = 5


class Schedule:
    def __init__(self, source: Source, seed: int, violations: list[str]) -> None:
        self.source = source
        self.deployment = source.deployment
        self.target = {**self.deployment.team.librdkafka(), "log_level": 0}
        self.chance = random.Random(seed)
        self.writer = Writer(random.Random(seed))
        self.command = Import(source, "import", "shop.*")
        self.violations = violations
        # A run is inconclusive if one of these is 0.
        self.evidence: dict[str, int] = {}
        self.started_at = time.monotonic()

    def run(self, stored_bytes: int, partitions: int) -> None:
        bulk_partitions = (partitions - OTHER_PARTITIONS) // len(CODECS)
        writing.create_topics(self.source, bulk_partitions)
        records = writing.fill(self.source.librdkafka, stored_bytes, bulk_partitions, self.chance)
        self.log(f"wrote {records:,} records")
        before = Applications(self.deployment, "create", self.source.java, self.source.librdkafka)
        self.writer.connect(self.source.librdkafka)
        self.writer.write()
        before.wait_for(self.writer.words)
        report = self.command.check()
        self.log(f"Kafka has {report['bytes'] / 1e9:.2f} GB in {report['partitions']} partitions")

        stop = threading.Event()
        with ThreadPoolExecutor() as pool:
            writes = pool.submit(self.writer.run, stop)
            try:
                copying = self.copy_with_kills(records, stored_bytes // COPY_SECONDS_MIN)
                before.wait_for(list(self.writer.words))
                before.stop()
            finally:
                stop.set()
            writes.result()
        copying.stop()
        # The applications have a backlog, and so has the finish.
        self.writer.write()
        self.evidence["aborted transactions"] = self.writer.aborts
        self.finish_with_kill()
        self.compare()
        self.continue_applications(before)
        self.log(self.command.run("verify"))
        self.log(f"the command has used at most {self.command.peak_mb:.0f} MB")
        if self.command.peak_mb > MEMORY_MB_MAX:
            self.violations.append(f"the command has used more than {MEMORY_MB_MAX} MB")
        self.try_unreplicated_record()

    def log(self, text: str) -> None:
        print(f"{time.monotonic() - self.started_at:4.0f} s  {text}", flush=True)

    def copy_with_kills(self, records: int, rate: int) -> Process:
        def wait_for(share: float) -> None:
            self.command.wait_until(copying, f"{share:.0%} are copied", lambda: self.command.copied_offsets(BULK) >= share * records)

        def note_kill(victim: str) -> None:
            self.evidence[f"records left at the kill of {victim}"] = records - self.command.copied_offsets(BULK)
            self.log(f"killed {victim}")

        copying = self.command.start("copy", "--follow", "--rate", rate)
        wait_for(self.chance.uniform(0.05, 0.15))
        copying.kill()
        note_kill("the command")
        copying = self.command.start("copy", "--follow", "--rate", rate)

        wait_for(self.chance.uniform(0.25, 0.35))
        node = self.chance.choice(self.deployment.nodes)
        node.kill()
        note_kill(f"node {node.number}")
        wait_for(0.45)
        node.start()

        wait_for(self.chance.uniform(0.5, 0.6))
        broker = self.chance.choice(BROKERS)
        self.source.kill(broker)
        note_kill(f"broker {broker}")
        self.source.wait_until_in_sync()
        self.source.start(broker)
        wait_for(1)
        self.source.wait_until_in_sync()
        self.deployment.wait_until_ready()
        self.log("the copy follows")
        return copying

    def finish_with_kill(self) -> None:
        # Kafka writes the markers of a transaction after its response.
        self.deployment.wait_until("no transaction is open", self.source.has_no_open_transaction, interval=0.5)
        finishing = self.command.start("finish")
        self.command.wait_until(finishing, "it seals the partitions", lambda: self.command.state()["phase"] != "copying", 0.005)
        time.sleep(self.chance.uniform(0, 0.1))
        finishing.kill()
        self.evidence["interrupted finishes"] = int(self.command.state()["phase"] == "finishing")
        self.log(self.command.run("finish"))

    def compare(self) -> None:
        compared = 0
        for topic in sorted(name for name in self.source.topics() if name.startswith("shop.")):
            is_compacted = topic == STOCK or topic.endswith("-changelog") or topic.startswith("shop.connect-")
            originals = reading.logs(self.source.librdkafka, topic, is_compacted=is_compacted)
            copies = reading.logs(self.target, topic, is_compacted=is_compacted)
            if originals.keys() != copies.keys():
                self.violations.append(f"{topic} has {len(originals)} partitions in Kafka, and {len(copies)} in Flotilla")
                continue
            for index, original in originals.items():
                self.violations += checker.equal_logs(f"{topic}/{index}", original, copies[index], is_compacted=is_compacted)
                compared += len(original.digests)
            if topic == STOCK:
                self.evidence["records that Kafka has compacted"] = sum(log.end - len(log.digests) for log in originals.values())
        self.evidence["compared records"] = compared
        self.log(f"librdkafka has compared {compared:,} records")

    def continue_applications(self, before: Applications) -> None:
        after = Applications(self.deployment, "continue", self.deployment.team.java(), self.target)
        self.writer.connect(self.target)
        for _ in range(4):
            self.writer.write()
        words = self.writer.words
        after.wait_for(words)
        after.stop()
        # Within Kafka, these two may repeat records after the kill of a broker.
        self.violations += checker.exactly_once("the group", words, [*set(before.consumed), *after.consumed])
        self.violations += checker.exactly_once("the sink", words, [*set(before.sunk()), *after.sunk()])
        self.violations += checker.exact_counts((line.split()[0] for line in words), after.counts())
        payments = (record.value().decode() for record in reading.records(self.target, PAYMENTS))
        self.violations += checker.exactly_once(PAYMENTS, self.writer.payments, payments)
        self.evidence["words consumed in Kafka"] = len(before.consumed)
        self.evidence["words consumed in Flotilla"] = len(after.consumed)
        self.log("the applications have continued")

    def try_unreplicated_record(self) -> None:
        """A second round. With too few replicas, Kafka acknowledges a record with acks=1, but its high watermark stays."""
        self.source.create("held", 1, config={"min.insync.replicas": "3"})
        self.source.wait_until_in_sync()
        self.source.kill(self.chance.choice(BROKERS))
        self.source.wait_until_in_sync()
        sender = Sender({**self.source.librdkafka, "enable.idempotence": False, "acks": 1})
        sender.send("held", "acknowledged")
        sender.flush()
        command = Import(self.source, "second-import", "held")
        command.run("copy")
        refusal = command.run("finish", status=CONFLICT)
        if "held/0 has records from offset 0 on that Kafka has not replicated" not in refusal:
            self.violations.append(f"finish does not name the unreplicated record: {refusal}")
        self.log("finish has refused to leave an unreplicated record behind")
