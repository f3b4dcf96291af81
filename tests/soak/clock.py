"""The time of day of the nodes. Their monotonic clocks run normally, because Raft's timeouts depend on them."""

import contextlib
import time
from email.utils import parsedate_to_datetime
from pathlib import Path

from tests.deployment import Deployment, DeploymentError, Node

from .client import Client

DAY_SECONDS = 86_400
TOLERANCE_SECONDS = 300
# Nodes refuse to confirm a jump for this long.
CONFIRMATION_DELAY_SECONDS = 6


class Clock:
    def __init__(self, file: Path) -> None:
        self._file = file
        self._set(0)

    def environment(self) -> dict[str, str]:
        library = next(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"), None)
        if not library:
            raise DeploymentError("libfaketime is missing: install the Debian package libfaketime")
        return {
            "LD_PRELOAD": str(library),
            "FAKETIME_TIMESTAMP_FILE": str(self._file),
            # All nodes read the file when a second begins. Without any cache, that would be most of their idle work.
            "FAKETIME_CACHE_DURATION": "0",
            "FAKETIME_DONT_FAKE_MONOTONIC": "1",
        }

    def advance(self, deployment: Deployment, day: float) -> None:
        """Also confirms the jump, because nothing would expire otherwise."""
        self._set(day)

        def has_jumped() -> bool:
            expected = time.time() + day * DAY_SECONDS
            return all(abs(_time_of(deployment, node) - expected) < TOLERANCE_SECONDS for node in deployment.nodes)

        deployment.wait_until(f"all clocks show day {day:.0f}", has_jumped, interval=0.5)
        time.sleep(CONFIRMATION_DELAY_SECONDS)
        Client(deployment.admin).run("cluster", "confirm-clock")

    def _set(self, day: float) -> None:
        draft = self._file.with_suffix(".draft")
        draft.write_text(f"+{day * DAY_SECONDS:.0f}\n")
        draft.replace(self._file)


def _time_of(deployment: Deployment, node: Node) -> float:
    with contextlib.closing(deployment.admin.connect(node)) as connection:
        connection.request("GET", "/readyz")
        return parsedate_to_datetime(connection.getresponse().headers["Date"]).timestamp()
