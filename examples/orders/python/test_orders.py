import base64
import json
import os
import subprocess
from collections import Counter
from collections.abc import Iterator
from contextlib import closing
from datetime import UTC, datetime
from http.client import HTTPConnection, HTTPResponse
from itertools import islice
from pathlib import Path
from threading import Event, Thread
from urllib.request import urlopen

import pytest
import standardwebhooks
from flotilla import Client, Webhook

from billing import Billing
from orders import Order, follow, place
from shipping import ship

pytestmark = pytest.mark.timeout(60)

FLOTILLA = os.getenv("FLOTILLA_BIN", "flotilla")
PORT = int(os.getenv("FLOTILLA_PORT", "20000"))
URL = f"http://127.0.0.1:{PORT + 2}"
KAFKA = f"127.0.0.1:{PORT + 4}"
WEBHOOK_PORT = PORT + 5
SECRET = "whsec_" + base64.b64encode(os.urandom(32)).decode()


@pytest.fixture
def node(tmp_path: Path) -> Iterator[None]:
    (tmp_path / "secrets").mkdir()
    (tmp_path / "secrets/webhook").write_text(SECRET)
    dev = [FLOTILLA, "dev", "--nodes=1", f"--base-port={PORT}", f"--data-dir={tmp_path}"]
    ports = [f"--set=listen.kafka={KAFKA}", "--set=listen.connect=off"]
    with subprocess.Popen(dev + ports, stdout=subprocess.PIPE, text=True) as process:
        try:
            assert process.stdout and process.stdout.readline().startswith("ready:")
            apply = [FLOTILLA, "apply", "--file=../topics.yaml", f"--bootstrap=127.0.0.1:{PORT}"]
            subprocess.run(apply, env=os.environ | {"WEBHOOK_PORT": str(WEBHOOK_PORT)}, check=True)
            yield
        finally:
            process.terminate()


@pytest.fixture(autouse=True)
def charges(node: None) -> Iterator[Counter[str]]:
    """Starts the webhook, and counts its attempts to charge each order."""
    attempts: Counter[str] = Counter()

    def charge(order: Order) -> None:
        attempts[order.id] += 1
        if order.id == "failing" or (order.id == "flaky" and attempts[order.id] == 1):
            raise RuntimeError("the payment has failed")

    with Billing(URL, Client(URL), Webhook(SECRET), charge, reminder_seconds=2).serve(WEBHOOK_PORT) as server:
        yield attempts
        server.shutdown()


def test_orders_are_billed_or_dead_lettered(charges: Counter[str]) -> None:
    place(KAFKA, [Order("flaky", 25), Order("failing", 25), Order("invalid", 0)])
    with closing(follow(KAFKA)) as records:
        results = [f"{topic} {json.loads(value)['id']}" for topic, value in islice(records, 5)]
    assert sorted(results) == [
        "billing_errors failing",
        "billing_errors invalid",
        "invoices flaky",
        "reminders flaky",
        "shipments flaky",
    ]
    assert charges == {"flaky": 2, "failing": 3}


def test_shipments_are_retried_or_dead_lettered(request: pytest.FixtureRequest) -> None:
    attempts: Counter[str] = Counter()

    def dispatch(order_id: str) -> None:
        attempts[order_id] += 1
        if order_id == "failing" or attempts[order_id] == 1:
            raise RuntimeError("the parcel service is busy")

    stop = Event()
    request.addfinalizer(stop.set)
    client = Client(URL)
    Thread(target=ship, args=(client, dispatch, stop), daemon=True).start()
    for shipment in [{"id": "flaky"}, {"id": "failing"}, {}]:
        client.publish("shipments", shipment)
    with closing(follow(KAFKA)) as records:
        dead_letters = (value for topic, value in records if topic == "shipping_errors")
        assert set(islice(dead_letters, 2)) == {b'{"id":"failing"}', b"{}"}
    assert attempts == {"flaky": 2, "failing": 3}


def test_repeated_delivery_writes_one_invoice() -> None:
    for _ in range(2):
        assert deliver('{"id":"101","total":25}', SECRET).status == 204
    with urlopen(f"{URL}/v1/topics/invoices/records") as response:
        assert len(json.load(response)["records"]) == 1


def test_invalid_order_is_not_retried() -> None:
    assert deliver("not JSON", SECRET).headers["X-KB-Disposition"] == "dead-letter"


def test_wrong_signature_is_refused(charges: Counter[str]) -> None:
    assert deliver('{"id":"101","total":25}', "whsec_b3RoZXIh").status == 401
    assert not charges


def deliver(body: str, secret: str) -> HTTPResponse:
    """Calls the webhook as Flotilla does."""
    now = datetime.now(UTC)
    headers = {
        "webhook-id": "delivery-1",
        "webhook-timestamp": str(int(now.timestamp())),
        "webhook-signature": standardwebhooks.Webhook(secret).sign("delivery-1", now, body),
    }
    with closing(HTTPConnection("127.0.0.1", WEBHOOK_PORT)) as connection:
        connection.request("POST", "/", body, headers)
        return connection.getresponse()
