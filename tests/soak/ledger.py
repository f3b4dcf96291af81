"""The acknowledged records of a topic."""

import math
from collections import defaultdict
from collections.abc import Callable, Iterable

from tests.deployment import DeploymentError

# Returns the offsets and values of a partition of a topic, from an offset on.
Reader = Callable[[str, int, int], Iterable[tuple[int, bytes]]]


class Ledger:
    def __init__(self, topic: str, retention_days: float = math.inf) -> None:
        self.topic = topic
        self.retention_days = retention_days
        self._records: dict[int, list[tuple[float, int, bytes]]] = defaultdict(list)

    def add(self, day: float, partition: int, offset: int, values: Iterable[bytes]) -> None:
        self._records[partition] += [(day, offset + index, value) for index, value in enumerate(values)]

    def verify(self, today: float, read: Reader) -> None:
        """Fails unless each record within the retention is at its offset. Retries may have added others."""
        for partition, records in self._records.items():
            # The extra day is for the real time that has passed.
            retained = [(offset, value) for day, offset, value in records if today - day + 1 < self.retention_days]
            if not retained:
                continue
            found = dict(read(self.topic, partition, min(retained)[0]))
            if wrong := [offset for offset, value in retained if found.get(offset) != value]:
                raise DeploymentError(f"{len(wrong)} acknowledged records of {self.topic}/{partition} are lost or changed, first {wrong[0]}")
