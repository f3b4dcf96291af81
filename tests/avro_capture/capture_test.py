"""Three nodes capture a table as Avro under load, through an ALTER TABLE and the SIGKILL of the node that captures.

Confluent's deserializer reads the topic, and a filtered subscription posts it as JSON. Both are compared with the table.
The connector and its readers have only the rights for their topic.
"""

import json
import shutil
import subprocess
import sys
import tempfile
import threading
import time
from collections import defaultdict
from contextlib import suppress
from dataclasses import replace
from decimal import Decimal
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from confluent_kafka import OFFSET_BEGINNING, Consumer, TopicPartition
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer
from confluent_kafka.serialization import MessageField, SerializationContext

from tests.crossings.client import Refused
from tests.crossings.cluster import Cluster
from tests.crossings.postgres import Postgres
from tests.crossings.waiting import wait_until

TOPIC = "shop.public.orders"
PARTITIONS = 3
COPIED_ROWS = 2000
# The load continues until this many more changes are captured, before each of the two events and after the last.
CHANGES_IN_A_PHASE = 5000
AVRO = "io.confluent.connect.avro.AvroConverter"
TABLES = f"""
    CREATE TABLE orders (id bigint PRIMARY KEY, item text NOT NULL, total numeric(10,2) NOT NULL, version int NOT NULL DEFAULT 1);
    INSERT INTO orders SELECT n, 'größe "' || n || '"', n / 100.0 FROM generate_series(1, {COPIED_ROWS}) n;
    CREATE TABLE stop ()"""
LOAD = f"""DO $$ BEGIN FOR n IN 1..200000 LOOP
    EXIT WHEN EXISTS (SELECT FROM stop);
    INSERT INTO orders (id, item, total) VALUES ({COPIED_ROWS} + n, 'new', -n / 100.0);
    UPDATE orders SET version = version + 1, total = total + 0.01 WHERE id IN (n % 50 + 1, n * 7 % {COPIED_ROWS} + 1, {COPIED_ROWS} + n);
    DELETE FROM orders WHERE id = {COPIED_ROWS} + n - 5 AND n % 10 = 0;
    COMMIT;
    PERFORM pg_sleep(0.003);
END LOOP; END $$"""
FILTER = "message.op == 'u' && message.after.version % 4 == 0"


class Hook(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        self.server.posts[self.headers["webhook-id"]] = (self.headers["Content-Type"], body)
        self.send_response(204)
        self.end_headers()

    def log_message(self, *arguments):
        pass


class Endpoint(ThreadingHTTPServer):
    request_queue_size = 128

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Hook)
        self.posts = {}
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def handle_error(self, request, address):
        """The connections of the killed node are reset."""


class Reader:
    """Follows the topic, and checks that each row stays in one partition and has each of its versions once."""

    def __init__(self, cluster, team):
        self.consumer = Consumer({
            "bootstrap.servers": ",".join(f"127.0.0.1:{node.ports['kafka']}" for node in cluster.nodes),
            "security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN", "sasl.username": team.name, "sasl.password": team.key,
            "group.id": "reader", "enable.auto.commit": False, "log_level": 0,
        })
        self.consumer.assign([TopicPartition(TOPIC, partition, OFFSET_BEGINNING) for partition in range(PARTITIONS)])
        self.connect_registry(cluster.nodes[0], team)
        self.rows = {}
        self.places = defaultdict(set)
        self.value_ids = set()
        self.matching = {}
        self.count = 0

    def connect_registry(self, node, team):
        """With an empty cache."""
        settings = {"url": f"http://127.0.0.1:{node.ports['registry']}", "basic.auth.user.info": f"{team.name}:{team.key}"}
        self.deserialize = AvroDeserializer(SchemaRegistryClient(settings))

    def read(self):
        for message in self.consumer.consume(5000, timeout=0.2):
            assert not message.error(), message.error()
            key = self.deserialize(message.key(), SerializationContext(TOPIC, MessageField.KEY))["id"]
            self.places[key].add((message.partition(), message.key()))
            self.count += 1
            if message.value() is not None:
                self.value_ids.add(message.value()[1:5])
                self.apply(key, self.deserialize(message.value(), SerializationContext(TOPIC, MessageField.VALUE)))

    def apply(self, key, event):
        row = event["after"]
        if event["op"] == "d":
            del self.rows[key]
            return
        assert row["version"] == self.rows.get(key, {"version": 0})["version"] + 1, (self.rows.get(key), event)
        self.rows[key] = row
        if event["op"] == "u" and row["version"] % 4 == 0:
            self.matching[key, row["version"]] = row

    def read_until(self, description, condition):
        wait_until(description, lambda: self.read() or condition())

    def read_a_phase(self):
        count = self.count + CHANGES_IN_A_PHASE
        self.read_until(f"the topic has {count} records", lambda: self.count >= count)


def psql(postgres, statement):
    return [str(postgres.programs / "psql"), "--no-psqlrc", "--quiet", "--no-align", "--tuples-only", "--command", statement, postgres.url]


def read_table(postgres):
    lines = subprocess.check_output(psql(postgres, "SELECT to_jsonb(orders) FROM orders"), text=True).splitlines()
    rows = (json.loads(line, parse_float=Decimal) for line in lines)
    return {row["id"]: row for row in rows}


def connector_state(client):
    with suppress(Refused):
        return client.get("/v1/connectors/shop")
    return {"state": None, "node": None}


def run(cluster, postgres):
    postgres.execute(TABLES)
    cluster.start()
    owner, team = cluster.team("shop"), cluster.team("reader")
    cluster.grant("key:shop all connector:shop", *(f"key:shop {action} topic:shop.*" for action in ("create", "publish", "consume")))
    cluster.grant(f"key:reader consume topic:{TOPIC}", "key:reader consume group:reader")
    config = {
        "connector.class": "io.debezium.connector.postgresql.PostgresConnector", "database.url": postgres.url, "topic.prefix": "shop",
        "table.include.list": "public.orders", "topic.creation.default.partitions": str(PARTITIONS),
        "key.converter": AVRO, "value.converter": AVRO,
    }
    owner.post("/v1/connectors", {"name": "shop", "config": config})
    wait_until("the table is copied", lambda: connector_state(owner)["state"] == "streaming")
    endpoint = Endpoint()
    cluster.run("subscription", "create", "hook", "--topic", TOPIC, "--endpoint", f"http://127.0.0.1:{endpoint.server_port}/",
                "--filter", FILTER, "--decode", "body")
    reader = Reader(cluster, team)

    with subprocess.Popen(psql(postgres, LOAD)) as load:
        try:
            reader.read_a_phase()
            print(f"ALTER TABLE after {reader.count} records")
            postgres.execute("ALTER TABLE orders ADD COLUMN note text, ALTER COLUMN version TYPE bigint")
            postgres.execute("UPDATE orders SET note = 'note ' || id, version = version + 1")
            victim = cluster.nodes[connector_state(owner)["node"] - 1]
            print(f"SIGKILL for node {victim.number}, which captures")
            victim.kill()
            survivor = next(node for node in cluster.nodes if node is not victim)
            owner = replace(owner, port=survivor.ports["http"])
            reader.connect_registry(survivor, team)
            wait_until("another node captures", lambda: connector_state(owner)["node"] not in (None, victim.number))
            for _ in range(3):
                reader.read_a_phase()
        finally:
            postgres.execute("INSERT INTO stop DEFAULT VALUES")
    assert load.returncode == 0

    table = read_table(postgres)
    reader.read_until("the topic equals the table", lambda: reader.rows == table)
    assert all(len(places) == 1 for places in reader.places.values()), "a row has changed its key or its partition"
    assert len(reader.value_ids) == 2, reader.value_ids
    wait_until("all matching changes are posted", lambda: len(endpoint.posts) >= len(reader.matching))
    assert {content_type for content_type, _ in endpoint.posts.values()} == {"application/json"}
    posted = [json.loads(body)["after"] for _, body in endpoint.posts.values()]
    assert len(posted) == len(reader.matching)
    assert {(row["id"], row["version"]): row | {"total": Decimal(row["total"])} for row in posted} == reader.matching
    victim.start()
    wait_until("the killed node is back", lambda: has_rejoined(cluster))
    print(cluster.run("connector", "verify", "shop"))
    reader.consumer.close()
    print(f"{reader.count} records equal the {len(table)} rows of the table, and {len(posted)} matching ones were posted as JSON")


def has_rejoined(cluster):
    with suppress(OSError, Refused):
        return all(replace(cluster.admin, port=node.ports["http"]).get("/v1/topics") for node in cluster.nodes)
    return False


def main():
    started = time.monotonic()
    directory = Path(tempfile.mkdtemp(prefix="avro-capture-"))
    print(f"the logs are in {directory} until the test has passed")
    postgres = Postgres()
    cluster = Cluster(Path(sys.argv[1]), directory, 3)
    with postgres.running(directory / "postgres.log"):
        try:
            run(cluster, postgres)
        finally:
            cluster.kill()
    shutil.rmtree(directory)
    print(f"passed in {time.monotonic() - started:.0f} s")


if __name__ == "__main__":
    main()
