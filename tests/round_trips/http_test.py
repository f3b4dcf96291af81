"""The round trips of HTTP and the text protocol. Their nodes make the calls of gRPC, and send them to the leader."""

import contextlib
import itertools
import json
import socket
import ssl

from .counting import RoundTripTest

QUEUE = "/v1/subscriptions/shop.jobs"


class HttpTest(RoundTripTest):
    def caller_at(self, node):
        connection = self.enterContext(contextlib.closing(self.deployment.team.connect(node)))

        def call(method, path, body=None):
            connection.request(method, path, json.dumps(body) if body else None, {"Content-Type": "application/json", **self.deployment.team.headers()})
            response = connection.getresponse()
            content = response.read()
            self.assertLess(response.status, 300, content)
            return json.loads(content or "null")

        return call

    def assert_trips_at_each_node(self, name, expected, request):
        """`expected` includes one round trip to the leader, if that is another node."""
        for node in self.deployment.nodes:
            call = self.caller_at(node)
            self.assert_trips(f"{name}, at node {node.number}", expected, lambda call=call: request(call))

    def test_records(self):
        numbers = itertools.count()
        many = {"records": [{"key": f"key-{number}", "value": "x"} for number in range(200)]}
        few = [{"topic": "shop.wide", "key": f"key-{number}", "value": "x"} for number in range(6)]
        self.deployment.team.request("POST", "/publish/shop.narrow", "x").json()
        with self.distant():
            for name, expected, request in [
                ("publish", 3, lambda call: call("POST", "/publish/shop.narrow", "x")),
                ("publish to 60 partitions", 3, lambda call: call("POST", "/v1/topics/shop.wide/records", many)),
                ("fetch", 3, lambda call: call("GET", "/v1/topics/shop.narrow/records?limit=1")),
                ("describe 60 partitions", 1, lambda call: call("GET", "/v1/topics/shop.wide")),
                ("a transaction", 12, lambda call: call("POST", f"/v1/transactions/shop.{next(numbers)}/commit", {"records": few})),
            ]:
                self.assert_trips_at_each_node(name, expected, request)

    def test_queue(self):
        team = self.deployment.team
        team.run("topic", "create", "shop.work", "--partitions", 1)
        team.request("POST", "/v1/subscriptions", {"name": "shop.jobs", "topic": "shop.work", "config": {"delivery": "pull"}}).json()
        team.request("POST", "/v1/topics/shop.work/records", {"records": [{"value": "x"}] * 300}).json()
        receipts = []

        def receive(call):
            messages = call("POST", f"{QUEUE}/receive?max=2&wait=20s")["messages"]
            self.assertTrue(messages)
            receipts.extend(message["receipt"] for message in messages)

        with self.distant():
            self.assert_trips_at_each_node("receive", 3, receive)
            self.assert_trips_at_each_node("settle", 3, lambda call: call("POST", f"{QUEUE}/settle", {"accept": [receipts.pop()]}))

    def test_text_protocol(self):
        team = self.deployment.team
        context = ssl.create_default_context(cafile=team.ca_file)
        for node in self.deployment.nodes:
            connection = socket.create_connection((node.host.address, node.ports["text"]), 30)
            connection = self.enterContext(context.wrap_socket(connection, server_hostname=node.host.address))
            stream = self.enterContext(connection.makefile("rwb"))

            def ask(command, stream=stream):
                stream.write(command.encode() + b"\r\n")
                stream.flush()
                self.assertRegex(stream.readline(), b"^OK")

            ask(f"AUTH {team.key().strip()}")
            with self.distant():
                self.assert_trips(f"PUB, at node {node.number}", 3, lambda ask=ask: ask("PUB shop.narrow 1\r\nx"))
