"""Moves topics from a real Kafka. librdkafka writes them, and compares both sides independently of `verify`."""

import contextlib
import json
import os
import random
import re
import shlex
import shutil
import signal
import struct
import subprocess
import sys
import tempfile
import threading
import unittest
from pathlib import Path

from confluent_kafka import (
    Consumer,
    ConsumerGroupTopicPartitions,
    KafkaError,
    Producer,
    TopicPartition,
)
from confluent_kafka.admin import (
    AclBinding,
    AclBindingFilter,
    AclOperation,
    AclPermissionType,
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    NewPartitions,
    NewTopic,
    ResourcePatternType,
    ResourceType,
)

from benches.comparison.machine import memory_mb

from . import servers
from .servers import (
    BINARY,
    NODE,
    PASSWORD,
    PLAINTEXT,
    SASL_SSL,
    SSL,
    TIMEOUT_SECONDS,
    until,
)

ROOT = Path(__file__).resolve().parents[2]
PAGE = (ROOT / "docs/moving-from-kafka.md").read_text()
EVERY_ACL = AclBindingFilter(ResourceType.ANY, None, ResourcePatternType.ANY, None, None, AclOperation.ANY, AclPermissionType.ANY)
COMPACTED = {"cleanup.policy": "compact", "segment.ms": "100", "min.cleanable.dirty.ratio": "0.01"}
DELETE_HORIZON = 0x40


def results(futures):
    return [future.result(TIMEOUT_SECONDS) for future in futures.values()]


def acl(user, operation, kind, name, permission="ALLOW", pattern="LITERAL", host="*", principal_type="User"):
    return AclBinding(ResourceType[kind], name, ResourcePatternType[pattern], f"{principal_type}:{user}", host, AclOperation[operation],
                      AclPermissionType[permission])


def write(server, topic, records, **config):
    """Each record is a value, or the arguments of `produce`. Returns the errors or offsets."""
    producer = Producer({**server.config, "linger.ms": 50, "message.max.bytes": 50_000_000, **config})
    outcomes = []
    for record in records:
        arguments = record if isinstance(record, dict) else {"value": record}
        producer.produce(topic, **{"partition": 0, **arguments},
                         on_delivery=lambda error, stored: outcomes.append(error.name() if error else stored.offset()))
    assert producer.flush(TIMEOUT_SECONDS) == 0
    return outcomes


def read(server, topic, partition=0):
    """The log start, the end, and the committed records."""
    consumer = Consumer({**server.config, "group.id": "reader", "enable.auto.commit": False, "enable.partition.eof": True,
                         "check.crcs": True, "fetch.wait.max.ms": 10})
    start, end = consumer.get_watermark_offsets(TopicPartition(topic, partition), TIMEOUT_SECONDS)
    consumer.assign([TopicPartition(topic, partition, start)])
    records = []
    while not (record := consumer.poll(TIMEOUT_SECONDS)).error():
        records.append((record.offset(), record.timestamp(), record.key(), record.value(), record.headers()))
    assert record.error().code() == KafkaError._PARTITION_EOF, record.error()
    consumer.close()
    return start, end, records


def commit(server, group, *offsets):
    def is_committed():
        altered = results(server.admin.alter_consumer_group_offsets([ConsumerGroupTopicPartitions(group, list(offsets))]))
        return not any(offset.error for offset in altered[0].topic_partitions)

    until(f"group {group} has its offsets", is_committed)


def committed(server, group):
    found = results(server.admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions(group)]))[0].topic_partitions
    return {(one.topic, one.partition): (one.offset, one.metadata or "") for one in found}


def configure(server, topic, name, value):
    entry = ConfigEntry(name, value, incremental_operation=AlterConfigOpType.SET)
    results(server.admin.incremental_alter_configs([ConfigResource("topic", topic, incremental_configs=[entry])]))
    until(f"{name} is set", lambda: setting(server, topic, name) == value)


def setting(server, topic, name):
    return results(server.admin.describe_configs([ConfigResource("topic", topic)]))[0][name].value


def delete_records(server, topic, offset):
    results(server.admin.delete_records([TopicPartition(topic, 0, offset)]))


class ImportTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.directory = Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.kafka = servers.kafka(cls.directory)
        cls.flotilla = servers.flotilla(cls.directory)
        for server in (cls.kafka, cls.flotilla):
            cls.addClassCleanup(server.kill)
            server.start()
        cls.kafka.wait()
        cls.flotilla.wait()
        cls.environment = {**os.environ, "FLOTILLA_BOOTSTRAP": NODE, "FLOTILLA_TOKEN_FILE": "admin.key"}
        properties = re.search(r"```properties\n(.*?)```", PAGE, re.DOTALL)[1]
        (cls.directory / "client.properties").write_text(properties.replace("change-me", PASSWORD))
        cls.create_user()

    @classmethod
    def replace_node(cls):
        cls.flotilla.kill()
        shutil.rmtree(cls.directory / "flotilla")
        cls.flotilla.start()
        cls.flotilla.wait()
        cls.create_user()

    @classmethod
    def create_user(cls):
        create_user = [BINARY, "key", "create", "mover"]
        until("the node has its format level", lambda: subprocess.run(
            create_user, cwd=cls.directory, env=cls.environment, capture_output=True, check=False).returncode == 0)

    def setUp(self):
        self.addCleanup(self.forget_import)

    def forget_import(self):
        self.command("restore --cancel")
        (self.directory / "kafka-import.json").unlink(missing_ok=True)

    def command(self, line, code=0, expected=""):
        done = subprocess.run([BINARY, *shlex.split(line)], cwd=self.directory, env=self.environment, capture_output=True, text=True,
                              timeout=TIMEOUT_SECONDS, check=False)
        printed = done.stdout + done.stderr
        self.assertEqual(done.returncode, code, f"{line}\n{printed}")
        self.assertRegex(printed, expected or "^")
        return done.stdout

    def step(self, line, code=0, expected=""):
        return self.command(f"import kafka {line}", code, expected)

    def copy(self, topic, more="", code=0, expected=""):
        return self.step(f"copy --from {SASL_SSL} --command-config client.properties --topic '{topic}' {more}", code, expected)

    def start(self, line, stderr=subprocess.DEVNULL):
        process = subprocess.Popen([BINARY, *shlex.split(line)], cwd=self.directory, env=self.environment, stderr=stderr, text=True)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        return process

    def position(self):
        """Of the first partition, in the state file."""
        file = self.directory / "kafka-import.json"
        topics = json.loads(file.read_text())["topics"] if file.exists() else []
        return topics[0]["partitions"][0]["position"] if topics else 0

    def create(self, topic, partitions=1, config=None):
        until(f"{topic} is created", lambda: results(self.kafka.admin.create_topics([NewTopic(topic, partitions, 1, config=config or {})])))
        until(f"{topic} is known", lambda: topic in self.kafka.admin.list_topics(timeout=5).topics)

    def add_acls(self, *acls):
        self.addCleanup(lambda: until("no ACL is left", lambda: not self.kafka.admin.describe_acls(EVERY_ACL).result()))
        self.addCleanup(lambda: results(self.kafka.admin.delete_acls([EVERY_ACL])))
        results(self.kafka.admin.create_acls(list(acls)))
        until("the ACLs apply", lambda: len(self.kafka.admin.describe_acls(EVERY_ACL).result()) == len(acls))

    def transactional_producer(self, name):
        producer = Producer({**self.kafka.config, "transactional.id": name})
        producer.init_transactions(TIMEOUT_SECONDS)
        return producer

    def compact(self, topic, is_done):
        """Kafka compacts a segment only after a later one has begun."""
        until(f"{topic} is compacted", lambda: write(self.kafka, topic, [{"key": "filler", "value": "x"}], **{"linger.ms": 0}) and is_done())

    def stored_attributes(self, topic):
        attributes = []
        for segment in (self.directory / "kafka" / f"{topic}-0").glob("*.log"):
            rest = segment.read_bytes() if segment.exists() else b""
            while len(rest) > 61:
                length, attribute = struct.unpack_from(">8xi9xh", rest)
                attributes.append(attribute)
                rest = rest[12 + length:]
        return attributes

    def assert_equal_partition(self, topic, partition=0):
        self.assertTrue(read(self.flotilla, topic, partition) == read(self.kafka, topic, partition), f"{topic}/{partition} differs")

    def assert_hidden(self, topic):
        self.assertNotIn(topic, self.flotilla.admin.list_topics(timeout=10).topics)

    def fill_shop(self):
        self.create("shop.orders", 5)
        for partition, codec in enumerate(["none", "gzip", "snappy", "lz4", "zstd"]):
            records = [{"partition": partition, "key": f"k{n}", "value": f"{n:>200}", "headers": [("é", None), ("n", b"\0")],
                        "timestamp": 1_000_000 + n} for n in range(500)]
            write(self.kafka, "shop.orders", records, **{"compression.type": codec, "enable.idempotence": True})
        delete_records(self.kafka, "shop.orders", 123)
        self.create("shop.emptied")
        write(self.kafka, "shop.emptied", ["x"] * 40)
        delete_records(self.kafka, "shop.emptied", 40)
        self.create("shop.large", config={"max.message.bytes": "3000000", "message.timestamp.type": "LogAppendTime"})
        write(self.kafka, "shop.large", [random.randbytes(2_000_000), None, b""])

        self.create("shop.payments", 2)
        first, second = self.transactional_producer("first"), self.transactional_producer("second")
        for number in range(6):
            for producer, partition in [(first, 0), (second, 0)]:
                producer.begin_transaction()
                producer.produce("shop.payments", f"{number}", partition=partition)
                if producer is second and number % 2:
                    producer.produce("shop.payments", "only aborted records", partition=1)
                producer.flush(TIMEOUT_SECONDS)
            first.commit_transaction(TIMEOUT_SECONDS)
            (second.abort_transaction if number % 2 else second.commit_transaction)(TIMEOUT_SECONDS)
        until("the markers are written", lambda: [read(self.kafka, "shop.payments", index)[1] for index in (0, 1)] == [24, 6])

        self.create("shop.stock", config=COMPACTED)
        write(self.kafka, "shop.stock", [{"key": f"k{n % 7}", "value": None if n > 96 else f"{n}"} for n in range(100)])
        self.compact("shop.stock", lambda: any(attribute & DELETE_HORIZON for attribute in self.stored_attributes("shop.stock")))
        # From now on, both sides keep what they have.
        configure(self.kafka, "shop.stock", "min.compaction.lag.ms", "86400000")

    def test_commands_of_the_page_move_everything_and_lead_back(self):
        self.fill_shop()
        commit(self.kafka, "connect-warehouse", TopicPartition("shop.orders", 1, 250), TopicPartition("shop.emptied", 0, 40))
        commit(self.kafka, "shop:billing", TopicPartition("shop.payments", 0, 24, "stream time"))
        acls = [acl("billing", "ALL", "TOPIC", "shop.", pattern="PREFIXED"), acl("billing", "READ", "GROUP", "shop:billing"),
                acl("billing", "WRITE", "TOPIC", "shop.orders", "DENY"), acl("CN=pay,O=Shop", "WRITE", "TRANSACTIONAL_ID", "pay")]
        self.add_acls(*acls)
        key = self.command("key create billing").strip()

        lines = re.findall(r"^flotilla (import kafka .*)$", PAGE.replace("kafka1:9093", SASL_SSL), re.MULTILINE)
        self.assertEqual([line.split()[2] for line in lines], ["check", "copy", "finish", "verify", "verify"])
        self.command(lines[0], expected="topics: 5, partitions: 10, .* groups: 2")
        following = self.start(lines[1])
        until("the copy has begun", self.position)
        write(self.kafka, "shop.emptied", ["while the copy follows"])
        until("the copy has followed", lambda: self.position() == 41)
        self.assert_hidden("shop.orders")
        self.command(lines[2], 5, "another command uses")
        following.terminate()
        following.wait()
        for line in lines[2:]:
            self.command(line)

        for topic, partitions in [("orders", 5), ("emptied", 1), ("large", 1), ("payments", 2), ("stock", 1)]:
            for partition in range(partitions):
                self.assert_equal_partition(f"shop.{topic}", partition)
            for name in ["retention.ms", "cleanup.policy", "max.message.bytes", "message.timestamp.type"]:
                self.assertEqual(setting(self.flotilla, f"shop.{topic}", name), setting(self.kafka, f"shop.{topic}", name))
        for group in ["connect-warehouse", "shop:billing"]:
            self.assertEqual(committed(self.flotilla, group), committed(self.kafka, group))
        self.assertLessEqual(set(acls), set(self.flotilla.admin.describe_acls(EVERY_ACL).result()))
        billing = {"sasl.password": key, "enable.idempotence": True}
        self.assertEqual(write(self.flotilla, "shop.payments", ["a", "b", "c"], **billing), [24, 25, 26])
        self.assertEqual(write(self.flotilla, "shop.orders", ["denied"], **billing), ["TOPIC_AUTHORIZATION_FAILED"])

        commit(self.flotilla, "shop:billing", TopicPartition("shop.payments", 0, 26))
        self.step("verify", expected="has new records here, from offset 24")
        for server, name in [(self.flotilla, "flotilla"), (self.kafka, "kafka")]:
            (self.directory / f"{name}-client.properties").write_text("".join(f"{key}={value}\n" for key, value in server.config.items()))
        script, *arguments = re.search(r"^python3 (.*)$", PAGE, re.MULTILINE)[1].split()
        back = [sys.executable, str(ROOT / script), *arguments]
        servers.run(self.directory, *back)
        self.assertRaisesRegex(AssertionError, "add --resume", servers.run, self.directory, *back)
        servers.run(self.directory, *back, "--resume")
        self.assert_equal_partition("shop.payments")
        self.assertEqual(committed(self.kafka, "shop:billing"), {("shop.payments", 0): (26, "")})

    def test_copy_continues_after_kills_and_a_full_disk(self):
        self.create("killed", 2)
        records = [{"partition": n % 2, "value": random.randbytes(1000)} for n in range(12_000)]
        write(self.kafka, "killed", records, **{"batch.size": 20_000})
        line = f"import kafka copy --from {SASL_SSL} --command-config client.properties --topic killed --rate 500KiB --follow"
        copying = self.start(line)
        until("the copy has begun", self.position)
        copying.kill()
        copying.wait()

        self.flotilla.kill()
        self.flotilla.start("--set=storage.disk_reserve_bytes=1000000000000000")
        self.flotilla.wait()
        self.copy("killed", "--timeout 2s", 3, r"cannot store partition killed/\d at offset \d+.* full")
        self.flotilla.kill()
        self.flotilla.start()
        self.flotilla.wait()

        copying = self.start(line)
        for server in (self.flotilla, self.kafka):
            before = self.position()
            until("the copy advances", lambda before=before: self.position() > before)
            self.assertLess(self.position(), 6000)
            server.kill()
            server.start()
            server.wait()
        write(self.kafka, "killed", ["after the restart"])
        until("the copy has everything", lambda: self.position() == 6001)
        copying.kill()
        copying.wait()
        self.step("finish")
        self.step("verify", expected="equal records: 12001")
        for partition in range(2):
            self.assert_equal_partition("killed", partition)

    def test_truncated_source_stops_the_copy(self):
        self.create("truncated")
        for _ in range(2):
            write(self.kafka, "truncated", ["old"] * 10)
        self.copy("truncated")
        self.kafka.kill()
        segment = next((self.directory / "kafka/truncated-0").glob("*.log"))
        os.truncate(segment, segment.stat().st_size - 1)
        self.kafka.start()
        self.kafka.wait()
        self.copy("truncated", code=1, expected=r"truncated/0 ends at offset \d+ in Kafka, but is copied up to 20")
        write(self.kafka, "truncated", ["new"] * 30)
        self.step("finish", 1, r"truncated/0 differs from its copy at offset \d+")
        self.assert_hidden("truncated")

    def test_changed_source_stops_the_copy(self):
        self.create("changed")
        write(self.kafka, "changed", ["a"] * 5)
        self.copy("changed")
        write(self.kafka, "changed", ["b"] * 5)
        delete_records(self.kafka, "changed", 8)
        self.copy("changed", code=1, expected="deleted the offsets 5 to 7 of partition changed/0")
        self.copy("changed", "--skip-deleted", expected="records: 5")
        results(self.kafka.admin.create_partitions([NewPartitions("changed", 2)]))
        until("the partition exists", lambda: len(self.kafka.admin.list_topics("changed", 5).topics["changed"].partitions) == 2)
        self.step("finish", 1, "changed has 2 partitions in Kafka")
        results(self.kafka.admin.delete_topics(["changed"]))
        self.create("changed")
        write(self.kafka, "changed", ["c"] * 20)
        self.step("finish", 1, "changed was deleted or created again")
        self.assert_hidden("changed")
        self.step("cancel")
        self.copy("changed")
        self.step("finish")
        self.assert_equal_partition("changed")

    def test_missed_tombstone_stops_the_copy(self):
        self.create("missed", config={**COMPACTED, "delete.retention.ms": "100"})
        write(self.kafka, "missed", [{"key": "gone", "value": "1"}])
        self.copy("missed")
        write(self.kafka, "missed", [{"key": "gone", "value": None}])
        self.compact("missed", lambda: all(record[2] != b"gone" for record in read(self.kafka, "missed")[2]))
        self.step("finish", 1, "missed/0 has been behind for longer than its delete.retention.ms")

    def test_batch_that_cannot_be_stored_is_named(self):
        for megabytes in (9, 40):
            topic = f"large-{megabytes}"
            self.create(topic, config={"max.message.bytes": "50000000"})
            write(self.kafka, topic, ["small"])
            write(self.kafka, topic, [bytes(megabytes * 1_000_000)])
            self.copy(topic, code=1, expected=f"(?s)max.message.bytes=50000000.*batch at offset 1 of partition {topic}/0 cannot be stored")
            self.step("finish --skip-unsupported", 1, "cannot be stored")
            self.assert_hidden(topic)
            delete_records(self.kafka, topic, 2)
            self.step("finish --skip-unsupported --skip-deleted", 6)
            self.assert_equal_partition(topic)
            self.forget_import()

    def test_finish_refuses_while_kafka_is_in_use(self):
        self.create("busy")
        write(self.kafka, "busy", ["a"] * 3)
        producer = self.transactional_producer("hanging")
        producer.begin_transaction()
        producer.produce("busy", "open", partition=0)
        producer.flush(TIMEOUT_SECONDS)
        self.copy("busy", expected="an open transaction holds the copy of partition busy/0 at offset 3")
        self.step("finish", 5, "a transaction is open at offset 3 of partition busy/0")
        producer.abort_transaction(TIMEOUT_SECONDS)

        commit(self.kafka, "busy-group", TopicPartition("busy", 0, 1))
        member = Consumer({**self.kafka.config, "group.id": "busy-group", "enable.auto.commit": False})
        member.subscribe(["busy"])
        until("the member reads", lambda: member.poll(1) is not None)
        self.step("finish", 5, "members in Kafka: busy-group")
        member.close()

        stop = threading.Event()
        writer = threading.Thread(target=until, args=("finish has refused", lambda: write(self.kafka, "busy", ["more"]) and stop.is_set()))
        writer.start()
        try:
            self.step("finish --quiet-for 2s", 5, r"the end of partition busy/0 has moved from offset \d+")
        finally:
            stop.set()
            writer.join()
        self.assert_hidden("busy")
        configure(self.kafka, "busy", "retention.ms", "86400000")
        self.step("finish")
        self.assert_equal_partition("busy")
        self.assertEqual(setting(self.flotilla, "busy", "retention.ms"), "86400000")

    def test_interrupted_finish_is_repeated(self):
        self.create("twice")
        producer = self.transactional_producer("twice")
        producer.begin_transaction()
        producer.produce("twice", "before a marker", partition=0)
        producer.commit_transaction(TIMEOUT_SECONDS)
        until("the marker is written", lambda: read(self.kafka, "twice")[1] == 2)
        commit(self.kafka, "twice-group", TopicPartition("twice", 0, 2))
        self.copy("twice")
        # The limit of rules is reached after the check, so the finish fails when the partitions already have their ends.
        self.addCleanup(self.replace_node)
        self.add_acls(acl("*", "READ", "GROUP", "twice-group"))
        with self.start("import kafka finish --quiet-for 3s", subprocess.PIPE) as finishing:
            next(line for line in finishing.stderr if "ACLs are copied" in line)
            finishing.send_signal(signal.SIGSTOP)
            try:
                results(self.flotilla.admin.delete_acls([EVERY_ACL]))
                results(self.flotilla.admin.create_acls([acl("many", "READ", "GROUP", f"group-{number}") for number in range(10_000)]))
            finally:
                finishing.send_signal(signal.SIGCONT)
            self.assertIn("cannot add the access rules", finishing.stderr.read())
        self.step("finish", 1, "would have 10001 access rules")
        self.assert_hidden("twice")
        write(self.kafka, "twice", ["after the first attempt"])
        self.step("finish --without-acls")
        self.assert_equal_partition("twice")

        # The state after a kill between the names and the offsets.
        file = self.directory / "kafka-import.json"
        file.write_text(file.read_text().replace('"finished"', '"finishing"'))
        results(self.flotilla.admin.delete_consumer_groups(["twice-group"]))
        self.step("cancel", 5)
        self.step("finish")
        self.assertEqual(committed(self.flotilla, "twice-group"), {("twice", 0): (2, "")})

    def test_retention_that_was_raised_during_the_copy_deletes_nothing(self):
        self.create("raised", config={"retention.ms": "1000"})
        self.copy("raised")
        configure(self.kafka, "raised", "retention.ms", "86400000")
        write(self.kafka, "raised", ["kept"])
        commit(self.kafka, "raised-group", TopicPartition("raised", 0, 1))
        self.step("finish --quiet-for 3s")
        self.assert_equal_partition("raised")
        self.assertEqual(setting(self.flotilla, "raised", "retention.ms"), "86400000")

    def test_copy_obeys_a_quota_of_kafka(self):
        self.create("throttled")
        write(self.kafka, "throttled", [random.randbytes(10_000) for _ in range(600)], **{"batch.size": 50_000})
        tool = [*servers.java(), "org.apache.kafka.tools.ConfigCommand", "--bootstrap-server", PLAINTEXT, "--alter", "--user", "mover"]
        servers.run(self.directory, *tool, "--add-config", "consumer_byte_rate=400000")
        self.addCleanup(servers.run, self.directory, *tool, "--delete-config", "consumer_byte_rate")
        self.copy("throttled", expected="records: 600")

    def test_memory_is_bounded_with_batches_that_expand(self):
        self.create("expanding", 64, config={"max.message.bytes": "8000000"})
        records = [{"partition": partition, "value": bytes(7_000_000)} for partition in range(64)]
        write(self.kafka, "expanding", records, **{"compression.type": "zstd"})
        # The second run compares the last batches.
        for _ in range(2):
            copying = self.start(f"import kafka copy --from {PLAINTEXT} --topic expanding")
            peaks = []

            def has_ended(copying=copying, peaks=peaks):
                with contextlib.suppress(ProcessLookupError):
                    peaks.append(memory_mb(copying.pid, "VmHWM"))
                return copying.poll() is not None

            until("the copy ends", has_ended)
            self.assertEqual(copying.returncode, 0)
            self.assertLess(max(peaks), 256)

    def test_idle_copy_notices_that_it_is_canceled(self):
        self.create("idle")
        write(self.kafka, "idle", ["a"])
        self.copy("idle")
        self.copy("idle", "--replication-factor 3", 2, "repeat its .*--replication-factor")
        write(self.kafka, "idle", ["b"])
        following = self.start(f"import kafka copy --from {PLAINTEXT} --topic idle --follow")
        until("the copy has followed", lambda: self.position() == 2)
        self.command("restore --cancel")
        self.assertEqual(following.wait(20), 4)

    def test_purged_repartition_topic_is_no_error_on_either_side(self):
        topic = "counter-repartition"
        self.create(topic)
        write(self.kafka, topic, ["a"] * 5)
        self.copy("counter-*")
        write(self.kafka, topic, ["b"] * 5)
        delete_records(self.kafka, topic, 8)
        self.step("finish")
        self.assert_equal_partition(topic)
        delete_records(self.flotilla, topic, 10)
        self.create("counter-late")
        self.step("verify", expected="(?s)only in Kafka: counter-late.*note: .* begins at offset 8 in Kafka, and at 10 here")

    def test_truststores_of_java_are_read(self):
        self.create("trusted")
        login = re.sub(r"ssl\..*\n", "", (self.directory / "client.properties").read_text())
        stores = {"store.jks": "-storetype JKS", "store.p12": "-storetype PKCS12", "legacy.p12": "-J-Dkeystore.pkcs12.legacy"}
        for store, option in stores.items():
            servers.run(self.directory, *f"keytool -importcert -noprompt -file ca.pem -keystore {store} -storepass secret {option}".split())
        converted = servers.run(self.directory, "keytool", "-list", "-rfc", "-keystore", "legacy.p12", "-storepass", "secret")
        (self.directory / "converted.pem").write_text(converted)
        inline = " \\\n  ".join((self.directory / "ca.pem").read_text().splitlines())
        for properties, code, expected in [
            ("location=store.jks\nssl.keystore.location=", 0, "topics: 1"),
            ("location=store.p12\nssl.truststore.password=secret", 0, "topics: 1"),
            ("location=converted.pem", 0, "topics: 1"),
            (f"certificates={inline}", 0, "topics: 1"),
            ("location=store.p12\nssl.truststore.password=wrong", 2, "store.p12: ssl.truststore.password does not decrypt it"),
            ("location=legacy.p12\nssl.truststore.password=secret", 2, "encryption is not supported.*keytool -list -rfc"),
            ("location=missing.jks", 2, "cannot read the truststore missing.jks"),
        ]:
            with self.subTest(properties):
                (self.directory / "other.properties").write_text(f"{login}ssl.truststore.{properties}\n")
                self.step(f"check --from {SASL_SSL} --command-config other.properties --topic trusted", code, expected)

    def test_check_asks_for_the_setting_that_acls_need(self):
        self.create("guarded")
        self.add_acls(acl("*", "READ", "TOPIC", "guarded"))
        self.addCleanup(self.replace_node)
        self.flotilla.kill()
        self.flotilla.start("--set=auth.kafka_acls=off")
        self.flotilla.wait()
        self.step(f"check --from {PLAINTEXT} --topic guarded", 6, "set auth.kafka_acls=on")

    def test_acl_with_another_meaning_needs_consent_and_opens_nothing(self):
        self.create("ledger")
        self.command("key create audit")
        self.command("key delete mover --yes")
        self.addCleanup(self.command, "key create mover")
        self.add_acls(acl("audit", "WRITE", "TOPIC", "ledger"), acl("audit", "READ", "GROUP", "ledger", host="192.0.2.1"),
                      acl("guests", "WRITE", "TOPIC", "ledger", "DENY", principal_type="Group"), acl("absent", "READ", "GROUP", "ledger"))
        quota = "producer_byte_rate=1000000,request_percentage=50"
        tool = [*servers.java(), "org.apache.kafka.tools.ConfigCommand", "--bootstrap-server", PLAINTEXT, "--alter", "--user", "audit"]
        servers.run(self.directory, *tool, "--add-config", quota)
        self.addCleanup(servers.run, self.directory, *tool, "--delete-config", "producer_byte_rate,request_percentage")
        listed = self.step(f"check --from {PLAINTEXT} --topic ledger", 6)
        for finding in ["of the type User", "could allow more", "user absent does not exist", "user mover does not", "request_percentage"]:
            self.assertIn(finding, listed)
        self.copy("ledger")
        self.step("finish", 1, "unsupported: 5")
        self.assertNotIn("ledger", self.command("acl list"))
        self.step("finish --skip-unsupported", 6)
        self.assertRegex(self.command("acl list"), "User:audit +Read@192.0.2.1 +Group:ledger")
        self.assertNotRegex(self.command("acl list"), "Write.*ledger")
        self.assertIn("key:audit", self.command("quota list"))

    def test_planted_differences_are_found(self):
        names = ["stray", "trimmed", "setting", "limit", "grown", "grown-there", "recreated", "recreated-there", "groups", "rewritten"]
        for name in names:
            self.create(f"planted.{name}")
            write(self.kafka, f"planted.{name}", ["original"] * 10)
        for group in ["back", "deleted", "late"]:
            commit(self.kafka, f"planted-{group}", TopicPartition("planted.groups", 0, 5))
        self.copy("planted.*")
        self.step("finish")
        self.step("verify", expected="equal records: 100, offsets of groups: 3, differences: 0")

        write(self.kafka, "planted.stray", ["late"])
        delete_records(self.flotilla, "planted.trimmed", 4)
        configure(self.flotilla, "planted.setting", "retention.ms", "3600000")
        configure(self.flotilla, "planted.limit", "message.timestamp.before.max.ms", "1000")
        results(self.flotilla.admin.create_partitions([NewPartitions("planted.grown", 2)]))
        results(self.kafka.admin.create_partitions([NewPartitions("planted.grown-there", 2)]))
        self.command("topic delete planted.recreated --yes")
        self.command("topic create planted.recreated")
        results(self.kafka.admin.delete_topics(["planted.recreated-there"]))
        self.create("planted.recreated-there")
        commit(self.flotilla, "planted-back", TopicPartition("planted.groups", 0, 2))
        results(self.flotilla.admin.delete_consumer_groups(["planted-deleted"]))
        commit(self.kafka, "planted-late", TopicPartition("planted.groups", 0, 7))
        rewrite_last_value(next((self.directory / "kafka/planted.rewritten-0").glob("*.log")))

        differences = json.loads(self.step("verify --output json", 9))["differences"]
        expected = ["stray/0: the offsets 10 to 10", "trimmed/0 begins", "setting: retention_ms", "limit: kafka.message.timestamp", "grown has 1",
                    "grown-there has got", "recreated was", "recreated-there was", "back had offset 5", "deleted had offset 5",
                    "late has committed offset 7", "rewritten/0: the record at offset 9"]
        for part in expected:
            self.assertEqual(sum(part in difference for difference in differences), 1, f"{part} in {differences}")
        self.assertEqual(len(differences), len(expected), differences)

    def test_each_method_of_authentication_works_and_mistakes_are_named(self):
        self.create("secured")
        write(self.kafka, "secured", ["a"])
        tls = "ssl.ca.location=ca.pem\n"
        sasl = f"security.protocol=SASL_SSL\nsasl.username=mover\nsasl.password={PASSWORD}\nsasl.mechanism="
        reader = (sasl + "PLAIN\n" + tls).replace("mover", "reader")
        for address, properties, code, expected in [
            (SASL_SSL, sasl + "PLAIN\n" + tls, 0, "topics: 1"),
            (SASL_SSL, sasl + "SCRAM-SHA-256\n" + tls, 0, "topics: 1"),
            (SSL, "security.protocol=SSL\nssl.keystore.type=PEM\nssl.keystore.location=client.pem\n" + tls, 0, "topics: 1"),
            (SASL_SSL, sasl.replace(PASSWORD, "wrong") + "SCRAM-SHA-512\n" + tls, 7, "cannot authenticate"),
            (SASL_SSL, sasl + "PLAIN\n", 1, "ssl.ca.location"),
            (SASL_SSL, "", 3, "security.protocol"),
            (SASL_SSL, reader, 1, "(?s)the users of Kafka cannot be read.*selects none of the topics"),
        ]:
            with self.subTest(properties):
                (self.directory / "other.properties").write_text(properties)
                self.step(f"check --from {address} --command-config other.properties --topic secured", code, expected)
        rights = [("READ", "TOPIC", "secured"), ("DESCRIBE_CONFIGS", "TOPIC", "secured"), ("DESCRIBE", "GROUP", "*"),
                  ("DESCRIBE", "BROKER", "kafka-cluster"), ("DESCRIBE_CONFIGS", "BROKER", "kafka-cluster")]
        self.add_acls(*(acl("reader", *right) for right in rights))
        self.step(f"copy --from {SASL_SSL} --command-config other.properties --topic secured", expected="records: 1")
        self.step("finish", 1, "user reader does not exist")
        self.step("finish --without-acls")
        self.step("verify")


def rewrite_last_value(segment):
    """Changes one byte in the last batch of a segment, and renews its CRC-32C."""
    content = bytearray(segment.read_bytes())
    start = 0
    while (end := start + 12 + struct.unpack_from(">i", content, start + 8)[0]) < len(content):
        start = end
    content[-2] ^= 1
    checksum = 0xFFFFFFFF
    for byte in content[start + 21:]:
        checksum ^= byte
        for _ in range(8):
            checksum = checksum >> 1 ^ (0x82F63B78 if checksum & 1 else 0)
    struct.pack_into(">I", content, start + 17, checksum ^ 0xFFFFFFFF)
    with segment.open("r+b") as file:
        file.write(content)
