"""An HTTP proxy in front of one store. It is slow, loses responses, returns 503, and flips bits of objects in both directions."""
import contextlib
import http.client
import http.server
import random
import threading
import time
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import TextIO

# Percent of all requests.
FAULTS = {"none": 78, "slow": 10, "lost response": 3, "cut response": 2, "503": 3, "flip": 4}
DELAY_SECONDS_MAX = 0.8
SLOW_DOWN = b"<Error><Code>SlowDown</Code></Error>"
FRAMING_HEADERS = {"connection", "content-length", "transfer-encoding"}


class Proxy(http.server.ThreadingHTTPServer):
    request_queue_size = 128

    def __init__(self, store: str, seed: int, log: TextIO) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.store, self.chance, self.log = store, random.Random(seed), log
        self.address = f"127.0.0.1:{self.server_port}"
        self.counts: Counter[str] = Counter()
        self.lock = threading.Lock()


@contextlib.contextmanager
def faulty_proxy(store: str, seed: int, log: Path) -> Iterator[Proxy]:
    with log.open("w", buffering=1) as file, Proxy(store, seed, file) as proxy:
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        try:
            yield proxy
        finally:
            proxy.shutdown()


class Handler(http.server.BaseHTTPRequestHandler):
    server: Proxy
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def handle(self) -> None:
        # Nodes are killed during their requests.
        with contextlib.suppress(ConnectionError):
            super().handle()

    def serve(self) -> None:
        size = int(self.headers.get("content-length", 0))
        if len(body := self.rfile.read(size)) < size:
            raise ConnectionAbortedError
        fault = self.server.chance.choices(list(FAULTS), list(FAULTS.values()))[0]
        if fault == "slow":
            time.sleep(self.server.chance.uniform(0, DELAY_SECONDS_MAX))
        if fault == "flip" and self.command == "PUT" and body:
            fault, body = "flipped upload", self.flip(body)
        status, headers, content = (503, [], SLOW_DOWN) if fault == "503" else self.forward(body)
        if fault == "flip":
            is_object = self.command == "GET" and "?" not in self.path and status in (200, 206) and content
            fault, content = ("flipped download", self.flip(content)) if is_object else ("none", content)
        self.note(fault, status, body)
        self.close_connection = fault in ("lost response", "cut response")
        if fault == "lost response":
            return
        self.send_response_only(status)
        for name, value in *headers, ("content-length", str(len(content))):
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(content[:len(content) // 2] if fault == "cut response" else content)

    do_GET = do_PUT = do_POST = do_DELETE = serve

    def forward(self, body: bytes) -> tuple[int, list[tuple[str, str]], bytes]:
        with contextlib.closing(http.client.HTTPConnection(self.server.store, timeout=60)) as connection:
            # The header Host is signed, so it stays that of the proxy.
            connection.request(self.command, self.path, body or None, dict(self.headers.items()))
            response = connection.getresponse()
            return response.status, [one for one in response.getheaders() if one[0].lower() not in FRAMING_HEADERS], response.read()

    def flip(self, content: bytes) -> bytes:
        changed = bytearray(content)
        changed[self.server.chance.randrange(len(changed))] ^= 1 << self.server.chance.randrange(8)
        return bytes(changed)

    def note(self, fault: str, status: int, body: bytes) -> None:
        deletion = body.decode() if "?delete" in self.path and status == http.HTTPStatus.OK else ""
        with self.server.lock:
            self.server.counts.update({"unchanged" if fault == "none" else fault: 1, "deleted objects": deletion.count("<Key>")})
            if not self.server.log.closed:
                print(f"{time.time():.3f}", self.command, self.path, status, fault, deletion, file=self.server.log)
