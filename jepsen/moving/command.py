"""The steps of one import."""
import contextlib
import json
import time
from collections.abc import Callable
from typing import Any

from benches.comparison.machine import memory_mb
from tests.deployment import DeploymentError, Process, write_properties

from .source import Source

STEP_TIMEOUT_SECONDS = 1200


class StepError(DeploymentError):
    """The command has failed."""


class Import:
    def __init__(self, source: Source, name: str, pattern: str) -> None:
        self.deployment = source.deployment
        self.file = self.deployment.directory / f"{name}.json"
        properties = write_properties(self.file.with_suffix(".properties"), source.java)
        self._selection = ["--from", source.java["bootstrap.servers"], "--command-config", properties, "--topic", pattern]
        # The largest resident size of any step, as of the last time that it was waited for.
        self.peak_mb = 0.0

    def check(self) -> Any:
        return json.loads(self.deployment.admin.run("import", "kafka", "check", *self._selection, "--output=json"))

    def start(self, step: str, *options: object) -> Process:
        selection = self._selection if step == "copy" else []
        command = self.deployment.admin.command("import", "kafka", step, "--state", self.file, *selection, *options)
        return self.deployment.clients.start(command, self.file.with_suffix(".log"))

    def run(self, step: str, *options: object, status: int = 0) -> str:
        """Returns the last line of the output."""
        process = self.start(step, *options)
        self._watch(process, f"{step} ends", lambda: False, 0.01)
        if process.wait() != status:
            raise StepError(f"{step} has exited with {process.wait()} instead of {status}:\n{process.log_tail()}")
        return process.log_tail(1)

    def wait_until(self, process: Process, goal: str, is_reached: Callable[[], bool], interval: float = 0.2) -> None:
        self._watch(process, goal, is_reached, interval)
        if not process.is_running():
            raise StepError(f"the command has exited with {process.wait()} before {goal}:\n{process.log_tail()}")

    def state(self) -> Any:
        return json.loads(self.file.read_text()) if self.file.exists() else {"topics": []}

    def copied_offsets(self, prefix: str) -> int:
        topics = [topic for topic in self.state()["topics"] if topic["name"].startswith(prefix)]
        return sum(partition["position"] for topic in topics for partition in topic["partitions"])

    def _watch(self, process: Process, goal: str, is_reached: Callable[[], bool], interval: float) -> None:
        deadline = time.monotonic() + STEP_TIMEOUT_SECONDS
        while process.is_running() and not is_reached():
            with contextlib.suppress(ProcessLookupError):
                self.peak_mb = max(self.peak_mb, memory_mb(process.pid, "VmHWM"))
            if time.monotonic() > deadline:
                raise StepError(f"timed out waiting until {goal}:\n{process.log_tail()}")
            time.sleep(interval)
