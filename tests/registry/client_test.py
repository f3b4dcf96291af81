"""confluent-kafka, with its serializers and Kafka's protocol. `run` describes the arguments."""
import json
import os
import sys
import unittest
from pathlib import Path

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.schema_registry import (
    Schema,
    SchemaReference,
    SchemaRegistryClient,
    header_schema_id_serializer,
)
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.error import SchemaRegistryError
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import (
    ProtobufDeserializer,
    ProtobufSerializer,
)
from confluent_kafka.serialization import MessageField, SerializationContext
from shop import item_pb2, order_pb2

URL, KEY, DIRECTORY = sys.argv[1:]
KAFKA = {"bootstrap.servers": os.environ["KAFKA"], "security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN",
         "sasl.username": "python", "sasl.password": KEY}
AVRO = Path("order.avsc").read_text()
JSON_SCHEMA = json.dumps({"title": "Order", "type": "object", "properties": {"id": {"type": "integer"}, "customer": {"type": "string"}}})
# The deserializers refuse fewer than 6 bytes, even if the id is in a header.
ORDER = {"id": 7, "customer": "Lovelace"}
MESSAGE = order_pb2.Order(id=7, items=[item_pb2.Item(name="rope", labels={"color": "red"})], placed_at={"seconds": 1}, note="",
                          account={"name": "Ada"})
IN_HEADER = {"schema.id.serializer": header_schema_id_serializer}


def client() -> SchemaRegistryClient:
    """It has an empty cache."""
    return SchemaRegistryClient({"url": URL, "basic.auth.user.info": f"python:{KEY}"})


def with_field(**field: object) -> Schema:
    record = json.loads(AVRO)
    record["fields"].append(field)
    return Schema(json.dumps(record), "AVRO")


class Serializers(unittest.TestCase):
    def round_trip(self, topic, value, serializer, deserializer):
        context = SerializationContext(topic, MessageField.VALUE, headers=[])
        producer = Producer(KAFKA)
        producer.produce(topic, serializer(value, context), headers=context.headers, partition=0)
        self.assertEqual(producer.flush(30), 0)
        consumer = Consumer({**KAFKA, "group.id": "python"})
        consumer.assign([TopicPartition(topic, 0, 0)])
        record = consumer.poll(30)
        consumer.close()
        self.assertEqual(deserializer(record.value(), SerializationContext(topic, MessageField.VALUE, record.headers())), value)
        self.assertEqual(bool(record.headers()), topic.endswith("header"))
        Path(DIRECTORY, topic).write_bytes(record.value())

    def test_avro(self):
        for topic, conf in ("avro", None), ("avro-header", IN_HEADER):
            self.round_trip(topic, ORDER, AvroSerializer(client(), AVRO, conf=conf), AvroDeserializer(client()))

    def test_avro_with_a_reference(self):
        client().register_schema("shop.Order", Schema(AVRO, "AVRO"))
        text = json.dumps({"type": "record", "name": "Parcel", "fields": [{"name": "order", "type": "shop.Order"}]})
        schema = Schema(text, "AVRO", [SchemaReference("shop.Order", "shop.Order", 1)])
        self.round_trip("parcels", {"order": ORDER}, AvroSerializer(client(), schema), AvroDeserializer(client()))
        self.assertEqual(client().get_referenced_by("shop.Order"), [client().get_latest_version("parcels-value").schema_id])

    def test_json(self):
        for topic, conf in ("json", None), ("json-header", IN_HEADER):
            self.round_trip(topic, ORDER, JSONSerializer(JSON_SCHEMA, client(), conf=conf), JSONDeserializer(None, None, client()))

    def test_protobuf_with_imports(self):
        for topic, conf in ("protobuf", None), ("protobuf-header", IN_HEADER):
            self.round_trip(topic, MESSAGE, ProtobufSerializer(order_pb2.Order, client(), conf),
                            ProtobufDeserializer(order_pb2.Order, schema_registry_client=client()))
        self.assertIn("message Item", client().get_latest_version("shop/item.proto").schema.schema_str)

    def test_protobuf_that_was_registered_as_text(self):
        client().register_schema("shop/item.proto", Schema(Path("shop/item.proto").read_text(), "PROTOBUF"))
        references = [SchemaReference("shop/item.proto", "shop/item.proto", 1)]
        schema = Schema(Path("shop/order.proto").read_text(), "PROTOBUF", references)
        for topic, conf in ("looked-up", {}), ("latest", {"use.latest.version": True}):
            client().register_schema(f"{topic}-value", schema)
            self.round_trip(topic, MESSAGE, ProtobufSerializer(order_pb2.Order, client(), {"auto.register.schemas": False, **conf}),
                            ProtobufDeserializer(order_pb2.Order, schema_registry_client=client()))
        self.assertEqual(client().get_versions("shop/item.proto"), [1])


class Administration(unittest.TestCase):
    def assert_refused(self, number, call, *arguments):
        with self.assertRaises(SchemaRegistryError) as refusal:
            call(*arguments)
        self.assertEqual(refusal.exception.error_code, number, refusal.exception)

    def test_subject_from_registration_to_deletion(self):
        subject, incompatible = "python", with_field(name="total", type="long")
        first = client().register_schema(subject, Schema(AVRO, "AVRO"))
        second = client().register_schema(subject, with_field(name="note", type="string", default=""))
        self.assertFalse(client().test_compatibility(subject, incompatible))
        self.assertFalse(client().test_compatibility_all_versions(subject, incompatible))
        self.assert_refused(409, client().register_schema, subject, incompatible)
        self.assert_refused(42201, client().register_schema, subject, Schema("{", "AVRO"))
        self.assertEqual(client().lookup_schema(subject, Schema(AVRO, "AVRO")).schema_id, first)
        self.assertEqual(client().get_subjects_by_schema_id(second), [subject])
        self.assertEqual([found.version for found in client().get_schema_versions(second)], [2])

        client().set_compatibility(subject, "NONE")
        self.assertEqual(client().get_compatibility(subject), "NONE")
        client().register_schema(subject, incompatible)
        client().delete_config(subject)
        self.assertEqual(client().update_mode(subject, "READONLY"), "READONLY")
        self.assert_refused(42205, client().delete_version, subject, 3)
        client().delete_mode(subject)

        self.assertEqual(client().delete_version(subject, 3), 3)
        self.assertEqual(client().get_versions(subject, deleted=True), [1, 2, 3])
        self.assertEqual(client().delete_subject(subject), [1, 2])
        self.assertEqual(client().delete_subject(subject, permanent=True), [1, 2, 3])
        self.assert_refused(40403, client().get_schema, second)

    def test_registry_describes_itself(self):
        self.assertEqual(sorted(client().get_schema_types()), ["AVRO", "JSON", "PROTOBUF"])
        self.assertEqual(client().get_contexts(), ["."])
        self.assertEqual((client().get_compatibility(), client().get_global_mode()), ("BACKWARD", "READWRITE"))

    def test_client_needs_a_key(self):
        self.assert_refused(401, SchemaRegistryClient({"url": URL}).get_subjects)
        bearer = {"bearer.auth.credentials.source": "STATIC_TOKEN", "bearer.auth.token": KEY, "bearer.auth.logical.cluster": "any",
                  "bearer.auth.identity.pool.id": "any"}
        self.assertEqual(SchemaRegistryClient({"url": URL, **bearer}).get_contexts(), ["."])


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1], warnings="ignore")
