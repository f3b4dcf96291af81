"""A client of the team that keeps writing to one cluster, whatever its role is."""
import contextlib
import http.client
import itertools
import json
import threading
import time
from collections.abc import Iterator

from tests.deployment import TEAM

from .history import Write
from .site import Cluster

TOPIC = f"{TEAM}.orders"
PARTITIONS = 12
RECORDS_PER_REQUEST = 4
PAUSE_SECONDS = 0.05
REQUEST_SECONDS_MAX = 3


class Writer:
    def __init__(self, cluster: Cluster, topic: str) -> None:
        self.cluster, self.topic = cluster, topic
        self.writes: list[Write] = []
        self.stopped = threading.Event()
        self._numbers = itertools.count()

    def has_written_since(self, moment: float) -> bool:
        return bool(self.writes) and self.writes[-1].sent_at > moment

    def run(self) -> None:
        for node in itertools.cycle(self.cluster.deployment.nodes):
            if self.stopped.wait(PAUSE_SECONDS):
                return
            with contextlib.suppress(OSError, http.client.HTTPException), \
                    contextlib.closing(self.cluster.deployment.team.connect(node, REQUEST_SECONDS_MAX)) as connection:
                while not self.stopped.wait(PAUSE_SECONDS):
                    self.send(connection)

    def send(self, connection: http.client.HTTPConnection, count: int = RECORDS_PER_REQUEST, padding: str = "", key: str = "") -> None:
        values = [f"{self.cluster.side}-{next(self._numbers)}" for _ in range(count)]
        body = json.dumps([{"key": key or value, "value": value, "headers": [{"key": "padding", "value": padding}]} for value in values])
        sent_at = time.time()
        headers = {"Content-Type": "application/json", **self.cluster.deployment.team.headers()}
        connection.request("POST", f"/v1/topics/{self.topic}/records", body, headers)
        response = connection.getresponse()
        content = response.read()
        if response.status >= http.HTTPStatus.MULTIPLE_CHOICES:
            return
        for value, result in zip(values, json.loads(content)["outcomes"], strict=True):
            if result.get("offset") is not None:
                self.writes.append(Write(self.cluster.side, value, result["partition"], result["offset"], sent_at, time.time()))


@contextlib.contextmanager
def writing(writer: Writer) -> Iterator[Writer]:
    thread = threading.Thread(target=writer.run)
    thread.start()
    try:
        yield writer
    finally:
        writer.stopped.set()
        thread.join()
