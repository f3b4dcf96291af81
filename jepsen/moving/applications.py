"""A consumer group, Kafka Streams and a sink of Kafka Connect on one cluster. They all read the words."""
import threading
from typing import Literal

from tests.deployment import Deployment, DeploymentError, write_properties

from .java import QUICK_START, java
from .librdkafka import Config, client
from .reading import records
from .writing import COUNTS, WORDS


class Applications:
    """They get a new directory, so Streams must restore its state from the changelog."""

    def __init__(self, deployment: Deployment, mode: Literal["create", "continue"], properties: dict[str, str], config: Config) -> None:
        self._deployment = deployment
        self._config = config
        self._directory = deployment.directory / f"applications-{mode}"
        self._directory.mkdir()
        (self._directory / "sink.txt").touch()
        file = write_properties(self._directory / "client.properties", properties)
        command = [*java(), QUICK_START, f"-Djava.io.tmpdir={self._directory}", "Applications", file, mode]
        self._process = deployment.clients.start(command, self._directory / "java.log")
        self.consumed: list[str] = []
        self._stop = threading.Event()
        self._member = threading.Thread(target=self._consume, daemon=True)
        self._member.start()

    def sunk(self) -> list[str]:
        return (self._directory / "sink.txt").read_text().splitlines()

    def counts(self) -> list[tuple[str, int]]:
        return [(record.key().decode(), int(record.value())) for record in records(self._config, COUNTS)]

    def wait_for(self, words: list[str]) -> None:
        """Waits until each application has the last hundred of these words, which cover all partitions."""
        last = set(words[-100:])

        def have_arrived() -> bool:
            if not self._process.is_running():
                raise DeploymentError(f"the applications have exited:\n{self._process.log_tail(40)}")
            return last <= set(self.consumed) and last <= set(self.sunk()) and len(self.counts()) >= len(words)

        self._deployment.wait_until("the applications have processed the words", have_arrived, timeout=240, interval=1)

    def stop(self) -> None:
        self._stop.set()
        self._process.stop()
        self._member.join()

    def _consume(self) -> None:
        consumer = client.Consumer({**self._config, "group.id": "shop.group", "auto.offset.reset": "earliest"})
        consumer.subscribe([WORDS])
        while not self._stop.is_set():
            self.consumed += [record.value().decode() for record in consumer.consume(1000, 0.5) if not record.error()]
        # This commits the offsets.
        consumer.close()
