"""Writes and reads records over HTTP. A write is never repeated, so a record without a response is stored at most once."""
import contextlib
import http.client
import itertools
import random
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from http import HTTPStatus

from tests.deployment import Deployment, Node

from .history import History, Record

TOPIC = "volumes"
PARTITIONS = 6
PATH = f"/v1/topics/{TOPIC}/records"
WRITERS = 3
INTERVAL_SECONDS = 0.02
TIMEOUT_SECONDS = 5
BATCH_RECORDS = 4
# Large enough for the journal to be sealed and reused between two faults.
VALUE_BYTES = 1500


class Clients:
    def __init__(self, deployment: Deployment, history: History, seed: int) -> None:
        self.deployment = deployment
        self.history = history
        self.seed = seed
        self.numbers = itertools.count()

    @contextlib.contextmanager
    def writing(self) -> Iterator[None]:
        """At the end of the block, all requests have ended."""
        stop = threading.Event()
        with ThreadPoolExecutor(WRITERS) as threads:
            writers = [threads.submit(self.repeat, random.Random(f"{self.seed} {number}"), stop) for number in range(WRITERS)]
            try:
                yield
            finally:
                stop.set()
                for writer in writers:
                    writer.result()

    def repeat(self, chance: random.Random, stop: threading.Event) -> None:
        while not stop.wait(INTERVAL_SECONDS):
            self.write(chance.choice(self.deployment.nodes), chance)

    def write(self, node: Node, chance: random.Random) -> None:
        ids = [str(next(self.numbers)) for _ in range(BATCH_RECORDS)]
        records = [{"key": key, "value": chance.randbytes(VALUE_BYTES // 2).hex(), "partition": chance.randrange(PARTITIONS)} for key in ids]
        self.history.sent.extend(ids)
        try:
            response = self.deployment.admin.request("POST", PATH, records, node=node, timeout=TIMEOUT_SECONDS)
        except (OSError, http.client.HTTPException):
            return
        if response.status not in (HTTPStatus.OK, HTTPStatus.MULTI_STATUS):
            return
        for key, outcome in zip(ids, response.json()["outcomes"], strict=True):
            if "offset" in outcome:
                self.history.acknowledged.append(Record(key, outcome["partition"], outcome["offset"]))

    def read_all(self, node: Node) -> list[Record]:
        records: list[Record] = []
        cursor = "earliest"
        while True:
            page = self.deployment.admin.request("GET", f"{PATH}?limit=2000&max_bytes=4000000&offset={cursor}", node=node).json()
            records += [Record(record["key"], record["partition"], record["offset"]) for record in page["records"]]
            if page["next"] == cursor:
                return records
            cursor = page["next"]
