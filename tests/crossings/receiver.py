"""The endpoint of a subscription."""

import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


class Receiver(ThreadingHTTPServer):
    """Drops repetitions by their `webhook-id`, as the manual advises. A repetition under a new id therefore shows."""

    def __init__(self, refusals: int = 0, host: str = "127.0.0.1") -> None:
        super().__init__((host, 0), Handler)
        self.url = f"http://{host}:{self.server_port}/"
        self.refusals = refusals
        self.refused_ids: list[str] = []
        self.accepted: dict[str, str] = {}
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def receive(self, webhook_id: str, name: str) -> int:
        if len(self.refused_ids) < self.refusals:
            self.refused_ids.append(webhook_id)
            return 400
        self.accepted[webhook_id] = name
        return 204


class Handler(BaseHTTPRequestHandler):
    server: Receiver

    def do_POST(self) -> None:
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        self.send_response(self.server.receive(self.headers["webhook-id"], body["name"]))
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, format: str, *args: object) -> None:
        pass
