"""Runs the cells of one column on one cluster."""

import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

from tests.deployment import CommandError

from .client import Refused
from .cluster import Cluster
from .events import Event, TemporaryEvent
from .postgres import Postgres
from .row import Row
from .waiting import holds_in_time

THEN = "; then "
OR = " or "
EVENT_REFUSED = "not possible"
TIMER_SECONDS_MIN = 3


class TooSlow(Exception):
    """Timers of the rows have expired during the event, so the run shows nothing."""


class Column:
    def __init__(self, event: type[Event], expected: dict[type[Row], str]) -> None:
        self.event = event
        self.expected = expected
        self.failures: dict[type[Row], str] = {}
        self.rows: list[Row] = []
        self.is_too_slow = False
        self.timer_seconds: float = 0

    def run(self, binary: Path, postgres: Postgres, directory: Path) -> None:
        for slowdown in (1, 3, 9):
            self.failures = {}
            self.is_too_slow = False
            try:
                with ExitStack() as cleanup:
                    cluster = Cluster(binary, directory / f"run-{slowdown}", self.event.nodes)
                    cleanup.callback(cluster.deployment.close)
                    cluster.start()
                    self.rows = [row(cluster, postgres, cleanup) for row in self.expected]
                    self._run_steps(self.event(cluster), slowdown)
                return
            except TooSlow:
                self.failures = dict.fromkeys(self.expected, "the event took too long")
            except Exception as error:  # noqa: BLE001 - The other columns go on.
                self.failures = dict.fromkeys(self.expected, f"{type(error).__name__}: {error}") | self.failures
                return

    def _run_steps(self, event: Event, slowdown: int) -> None:
        self._each(lambda row: row.grant_rules())
        self._each(lambda row: row.create_topic())
        self._each(lambda row: row.prepare())

        self.timer_seconds = (event.seconds or TIMER_SECONDS_MIN) * slowdown
        self._each(lambda row: row.start_timers(self.timer_seconds))
        self._each(lambda row: self._apply(event, row))
        event.apply_to_cluster()
        if self.is_too_slow:
            raise TooSlow

        self._each(lambda row: row.proceed())
        self._each(lambda row: self._check(row, phase=0))
        if isinstance(event, TemporaryEvent):
            self._each(event.end)
            self._each(lambda row: self._check(row, phase=-1))

    def _apply(self, event: Event, row: Row) -> None:
        try:
            event.apply(row)
        except (Refused, CommandError):
            if self.expected[type(row)] != EVENT_REFUSED:
                raise
            self.rows.remove(row)
        else:
            if self.expected[type(row)] == EVENT_REFUSED:
                raise AssertionError("the event was not refused")
            if event.seconds and time.monotonic() > row.timers_expire_at:
                self.is_too_slow = True

    def _check(self, row: Row, phase: int) -> None:
        expected = self.expected[type(row)].split(THEN)[phase]
        observed = ""

        def matches() -> bool:
            nonlocal observed
            try:
                observed = row.observe()
            except Refused as refusal:
                observed = row.with_cause("refused", str(refusal))
            return observed in expected.split(OR)

        if not holds_in_time(matches, extra_seconds=self.timer_seconds):
            raise AssertionError(f'expected "{expected}", observed "{observed}" {row.detail}'.strip())

    def _each(self, step: Callable[[Row], None]) -> None:
        """Runs a step for all rows concurrently. A row that fails takes no further steps."""
        with ThreadPoolExecutor(len(self.expected)) as pool:
            results = {row: pool.submit(step, row) for row in list(self.rows)}
        for row, result in results.items():
            if error := result.exception():
                self.failures[type(row)] = f"{type(error).__name__}: {error}"
                self.rows.remove(row)
