"""The webhook to which Flotilla posts each order."""

import json
import logging
from collections.abc import Callable
from dataclasses import asdict, dataclass
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread
from urllib.request import Request, urlopen

from flotilla import Client, FlotillaError, SignatureError, Webhook

from orders import Order

log = logging.getLogger(__name__)


@dataclass
class Billing:
    flotilla_url: str
    client: Client
    webhook: Webhook
    charge: Callable[[Order], None]
    reminder_seconds: int

    def serve(self, port: int) -> ThreadingHTTPServer:
        """Handles requests in the background."""
        handle = self.handle

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
                status = handle(dict(self.headers), body)
                self.send_response(status)
                if status == HTTPStatus.UNPROCESSABLE_ENTITY:
                    self.send_header("X-KB-Disposition", "dead-letter")  # a retry cannot help
                self.end_headers()

        server = ThreadingHTTPServer(("127.0.0.1", port), Handler)
        Thread(target=server.serve_forever, daemon=True).start()
        return server

    def handle(self, headers: dict[str, str], body: bytes) -> HTTPStatus:
        try:
            webhook_id = self.webhook.verify(body, headers)
        except SignatureError:
            return HTTPStatus.UNAUTHORIZED
        order = parse(body)
        if order is None:
            return HTTPStatus.UNPROCESSABLE_ENTITY
        try:
            self.bill(order, webhook_id)
        except (FlotillaError, OSError, RuntimeError) as error:
            log.warning("cannot bill order %s: %s", order.id, error)
            return HTTPStatus.INTERNAL_SERVER_ERROR  # Flotilla retries
        return HTTPStatus.NO_CONTENT

    def bill(self, order: Order, webhook_id: str) -> None:
        """All attempts have the same webhook id, so Flotilla stores each write once."""
        self.charge(order)
        records = [
            {"topic": "invoices", "key": order.id, "value": asdict(order)},
            {"topic": "shipments", "key": order.id, "value": {"id": order.id}},
        ]
        url = f"{self.flotilla_url}/v1/transactions/{webhook_id}/commit"
        commit = Request(url, json.dumps({"records": records}).encode(), {"Content-Type": "application/json"})
        urlopen(commit, timeout=10).close()
        self.client.schedule("reminders", {"id": order.id}, self.reminder_seconds, id=webhook_id)


def parse(body: bytes) -> Order | None:
    try:
        fields = json.loads(body)
    except ValueError:
        return None
    match fields:
        case {"id": str(order_id), "total": int(total)} if order_id and total > 0:
            return Order(order_id, total)
    return None
