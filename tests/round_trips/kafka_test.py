"""The round trips of Kafka's requests."""

import itertools
import socket
import ssl
import struct

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, OffsetSpec

from tests.deployment import kafka
from tests.deployment.kafka import Api

from .counting import RoundTripTest

WIDE = "shop.wide"
# A group's first commits by others than its members are audited.
WARM_UPS = 21


def results(futures):
    return [future.result() for future in futures.values()]


class KafkaTest(RoundTripTest):
    def settings(self, **more):
        more = {name.replace("_", "."): value for name, value in more.items()}
        return {**self.deployment.team.librdkafka(), "log_level": 0, **more}

    def test_writes(self):
        producer = Producer(self.settings(linger_ms=0, enable_idempotence=True))
        untouched = itertools.count(10)

        def write(partition):
            producer.produce(WIDE, b"x", partition=partition)
            self.assertEqual(producer.flush(30), 0)

        for partition in range(10):
            write(partition)
        with self.distant():
            self.assert_trips("Produce", 2, lambda: write(0))
            self.assert_trips("Produce, to an idle partition", 2, lambda: write(next(untouched)))

    def test_first_request_of_a_client_with_nagles_algorithm(self):
        node = self.deployment.nodes[0]
        context = ssl.create_default_context(cafile=self.deployment.team.ca_file)
        connections = []

        def connect():
            plain = socket.create_connection((node.host.address, node.ports["kafka"]), 60)
            connections.append(self.enterContext(context.wrap_socket(plain, server_hostname=node.host.address)))

        def request():
            kafka.exchange(connections[-1], Api.SASL_HANDSHAKE, kafka.string("PLAIN"))

        # It waits until the end of its handshake is acknowledged. Linux would delay that by more than this round trip.
        with self.distant(round_trip_ms=30):
            self.assert_trips("the first request after a TLS handshake", 2, request, prepare=connect)

    def test_request_in_parts_from_a_client_with_nagles_algorithm(self):
        connection = self.enterContext(kafka.connect(self.deployment.team, self.deployment.nodes[0]))
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 0)
        request = kafka.sized(struct.pack(">hhi", Api.FIND_COORDINATOR, 0, 1) + kafka.string("tests") + kafka.string("shop.parts"))

        def send_in_parts():
            connection.sendall(request[:4])
            connection.sendall(request[4:])
            self.assertTrue(connection.recv(1_000))

        with self.distant(round_trip_ms=30):
            # Linux acknowledges the first segments of a connection at once.
            for _ in range(20):
                send_in_parts()
            self.assert_trips("a request in two parts", 2, send_in_parts)

    def test_transaction(self):
        producer = Producer(self.settings(linger_ms=0, transactional_id="shop.checkout"))
        producer.init_transactions(60)

        def transact():
            producer.begin_transaction()
            for partition in range(3):
                producer.produce(WIDE, b"x", partition=partition)
            producer.commit_transaction()

        transact()
        with self.distant():
            self.assert_trips("a transaction in three partitions", 10, transact)

    def test_offsets_of_groups(self):
        position = TopicPartition(WIDE, 0, 0)
        consumers = [Consumer(self.settings(group_id=f"shop.{number}", enable_auto_commit=False)) for number in range(4)]
        for consumer in consumers:
            self.addCleanup(consumer.close)
            for _ in range(WARM_UPS):
                consumer.commit(offsets=[position], asynchronous=False)
        with self.distant():
            for consumer in consumers:
                self.assert_trips("OffsetCommit", 2, lambda consumer=consumer: consumer.commit(offsets=[position], asynchronous=False))
                self.assert_trips("OffsetFetch", 2, lambda consumer=consumer: consumer.committed([position]))

    def test_offsets_of_partitions(self):
        admin = AdminClient(self.settings())
        partitions = [TopicPartition(WIDE, index) for index in range(60)]

        def look_up(spec):
            return lambda: results(admin.list_offsets(dict.fromkeys(partitions, spec)))

        look_up(OffsetSpec.latest())()
        with self.distant():
            self.assert_trips("ListOffsets, starts of 60 partitions", 1, look_up(OffsetSpec.earliest()))
            self.assert_trips("ListOffsets, ends of 60 partitions", 2, look_up(OffsetSpec.latest()))

    def test_membership(self):
        group = kafka.string("shop.members")
        with kafka.connect(self.deployment.team, self.deployment.nodes[0]) as connection:
            _error, coordinator = struct.unpack_from(">hi", kafka.exchange(connection, Api.FIND_COORDINATOR, group))
        connection = self.enterContext(kafka.connect(self.deployment.team, self.deployment.nodes[coordinator - 1]))
        member = Member(connection, group)
        member.join()
        member.sync()
        with self.distant():
            self.assert_trips("FindCoordinator", 1, lambda: member.call(Api.FIND_COORDINATOR, b""))
            self.assert_trips("Heartbeat", 2, member.heartbeat)
            self.assert_trips("JoinGroup, in a rebalance", 2, member.join, prepare=member.sync)
            self.assert_trips("SyncGroup", 3, member.sync, prepare=member.join)


class Member:
    """The only member of a group, with version 0 of each request."""

    def __init__(self, connection, group):
        self.connection = connection
        self.group = group
        self.id = kafka.string("")
        self.generation = b""

    def call(self, api, body):
        response = kafka.exchange(self.connection, api, self.group + body)
        assert response[:2] == bytes(2), (api, response)
        return response[2:]

    def join(self):
        protocols = kafka.array([kafka.string("any") + kafka.sized(b"")])
        response = self.call(Api.JOIN_GROUP, struct.pack(">i", 30_000) + self.id + kafka.string("test") + protocols)
        self.generation = response[:4]
        rest = response[4:]
        # The protocol, the leader and this member.
        for _ in range(3):
            length = 2 + int.from_bytes(rest[:2])
            self.id, rest = rest[:length], rest[length:]

    def sync(self):
        self.call(Api.SYNC_GROUP, self.generation + self.id + kafka.array([self.id + kafka.sized(b"")]))

    def heartbeat(self):
        self.call(Api.HEARTBEAT, self.generation + self.id)
