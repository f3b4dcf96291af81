"""Tests of the libraries that use HTTP: publishing, TLS and webhooks. Those of Rust's client are in tests/it."""

import base64
import contextlib
import hmac
import json
import time
from collections.abc import Iterator
from datetime import datetime
from http.server import BaseHTTPRequestHandler, HTTPServer
from threading import Thread

from tests.deployment import Options, running

from .fixture import Fixture, expect_equal


def payloads_keys_and_headers_stay_intact(test: Fixture) -> None:
    note = {"key": "note", "value": "Köln + 100% 🚢"}
    records = [
        {"key_base64": "//4=", "value_base64": base64.b64encode(bytes(range(256)) * 400).decode()},
        {"key": "Zoë + 100%", "value": "\ufeffnot JSON\0 🚢\r\n"},
        {"key": "json", "value": '{"a":[9007199254740993,-18446744073709551617,0.1234567890123456],"b":"ë\\" 9007199254740993"}'},
        {"value": ""},
    ]
    test.create_queue()
    test.team.request("POST", f"/v1/topics/{test.name}/records", [{**record, "headers": [note]} for record in records]).json()
    test.start("relay", test.name, test.create_topic(".copy"))
    test.wait_until("all records are copied", lambda: len(test.records(".copy")) == len(records))
    for record, copy in zip(records, test.records(".copy"), strict=True):
        expect_equal({name: value for name, value in copy.items() if name.startswith(("key", "value"))}, record)
        assert note in copy["headers"], copy["headers"]


def repeated_id_is_stored_once(test: Fixture) -> None:
    test.create_topic()
    for is_duplicate in (False, True):
        expect_equal(test.run("publish", test.name, "now", "Zoë + 1"), {"id": "Zoë + 1", "duplicate": is_duplicate})
    expect_equal(len(test.records()), 1)


def lost_response_causes_no_duplicate(test: Fixture) -> None:
    test.create_topic()
    lost_ids: list[str] = []
    with _proxy_that_loses_responses(test, lost_ids) as proxy:
        for when in ("now", "after", "at"):
            stored = test.run("publish", test.name, when, FLOTILLA_HTTP_URL=f"{proxy},{test.team.url()}")
            assert stored["id"] in lost_ids, when
    expect_equal([record["value"] for record in test.records()], ["hello"])
    scheduled = test.team.request("GET", f"/v1/scheduled?topic={test.name}").json()["messages"]
    expect_equal([round((datetime.fromisoformat(message["due"]).timestamp() - time.time()) / 60) for message in scheduled], [5, 10])


def forked_processes_get_their_own_responses(test: Fixture) -> None:
    """Only for Python. It needs a node without TLS, because TLS turns a shared connection into errors, which retries hide."""
    with running(test.deployment.binary, Options()) as plain:
        plain.team.run("topic", "create", "orders")
        expect_equal(Fixture(plain, "forked", test.driver).run("fork", "orders"), [0, 0, 0])


def mistakes_have_clear_errors(test: Fixture) -> None:
    test.expect_error("UNKNOWN_TOPIC", "publish", test.name, "now", FLOTILLA_TOKEN_FILE="", FLOTILLA_TOKEN=test.team.key())
    test.expect_error("FLOTILLA_HTTP_URL", "publish", test.name, "now", FLOTILLA_HTTP_URL=test.team.addresses("http"))
    test.expect_error("certificate", "work", test.name, 1, 1000, 1000, FLOTILLA_CA_FILE="")


def webhook_accepts_only_recent_signed_deliveries(test: Fixture) -> None:
    old, new, other = (letter * 32 for letter in (b"a", b"b", b"c"))

    def delivery(*keys: bytes, age: int = 0, body: str = "Zoë", **changed: str) -> object:
        timestamp = str(int(time.time()) - age)
        digests = [hmac.digest(key, f"7.{timestamp}.Zoë".encode(), "sha256") for key in keys]
        fields = {"Id": "7", "Timestamp": timestamp, "Signature": " ".join(f"v1,{base64.b64encode(digest).decode()}" for digest in digests)}
        return {"body": body, "headers": {f"Webhook-{name}": value for name, value in (fields | changed).items()}}

    valid = [delivery(old), delivery(new), delivery(other, new), delivery(new, age=240)]
    invalid = [delivery(), delivery(other), delivery(new, age=360), delivery(new, age=-360), delivery(new, body="Zoe")]
    invalid += [delivery(new, Id="8"), delivery(new, Timestamp="nan"), delivery(new, Signature="v1,ë v1")]
    secrets = [f"whsec_{base64.b64encode(key).decode()}" for key in (old, new)]
    expect_equal(test.run("verify", *secrets, stdin=json.dumps(valid + invalid)), [True] * len(valid) + [False] * len(invalid))
    test.expect_error("whsec_", "verify", "", stdin=json.dumps(valid))


@contextlib.contextmanager
def _proxy_that_loses_responses(test: Fixture, lost_ids: list[str]) -> Iterator[str]:
    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            del self.headers["Host"]
            with contextlib.closing(test.team.connect()) as node:
                node.request("POST", self.path, self.rfile.read(int(self.headers["Content-Length"])), dict(self.headers))
                lost_ids.append(json.load(node.getresponse())["id"])

    with test.team.host.entered():
        server = HTTPServer(("127.0.0.1", 0), Handler)
    with server:
        Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


TESTS = [
    payloads_keys_and_headers_stay_intact,
    repeated_id_is_stored_once,
    lost_response_causes_no_duplicate,
    mistakes_have_clear_errors,
    webhook_accepts_only_recent_signed_deliveries,
]
