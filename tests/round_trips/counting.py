"""With a long delay between all hosts, the duration of a request counts its round trips. The client's own is included."""

import contextlib
import os
import time
import unittest
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import ClassVar

from tests.deployment import REFERENCE, Deployment, running

ROUND_TRIP_MS = 100
# The leadership of a new queue's progress needs some seconds to reach its node.
ATTEMPTS_MAX = 40


class RoundTripTest(unittest.TestCase):
    """Each subclass gets a cluster, and runs on the host of the clients."""

    deployment: ClassVar[Deployment]

    @classmethod
    def setUpClass(cls) -> None:
        cls.deployment = cls.enterClassContext(running(Path(os.environ["FLOTILLA_BIN"]), REFERENCE))
        cls.deployment.team.run("topic", "create", "shop.narrow", "--partitions", 1)
        cls.deployment.team.run("topic", "create", "shop.wide", "--partitions", 60)
        cls.enterClassContext(cls.deployment.clients.entered())

    @contextlib.contextmanager
    def distant(self, round_trip_ms: int = ROUND_TRIP_MS) -> Iterator[None]:
        self.round_trip_ms = round_trip_ms
        self.deployment.set_round_trip(round_trip_ms)
        try:
            yield
        finally:
            self.deployment.set_round_trip(REFERENCE.round_trip_ms)

    def assert_trips(self, name: str, expected: int, request: Callable[[], object], prepare: Callable[[], object] = lambda: None) -> None:
        """A busy machine makes single requests slower, but none faster. So the least count of some attempts is the true one."""
        counts = []
        for _ in range(ATTEMPTS_MAX):
            prepare()
            counts.append(count_trips(request, self.round_trip_ms))
            if counts[-1] <= expected and len(counts) > 1:
                break
        print(f"{min(counts):3} {name}", flush=True)
        with self.subTest(name):
            self.assertLessEqual(min(counts), expected)


def count_trips(request: Callable[[], object], round_trip_ms: int) -> int:
    began = time.perf_counter()
    request()
    return int((time.perf_counter() - began) * 1000 // round_trip_ms)
