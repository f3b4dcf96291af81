"""The topic, the queue and the driver processes of one test in one language."""

import json
import subprocess
from collections.abc import Callable
from typing import Any

from tests.deployment import CommandError, Deployment

from .drivers import environment

LEASE_MS = 2000
TIMEOUT_SECONDS = 40
FOREVER_MS = 600_000


class Fixture:
    def __init__(self, deployment: Deployment, name: str, driver: list[str]) -> None:
        self.deployment = deployment
        self.team = deployment.team
        self.name = f"shop.{name}"
        self.environment = environment(self.team)
        self.driver = driver
        self._events = deployment.directory / f"{name}.events"
        self._log = deployment.directory / f"{name}.log"
        self._events.touch()
        self._log.touch()
        self._processes: list[subprocess.Popen[bytes]] = []

    def close(self) -> None:
        for process in self._processes:
            process.kill()
            process.wait()

    def create_topic(self, suffix: str = "") -> str:
        self.team.request("POST", "/v1/topics", {"name": self.name + suffix, "partitions": 1}).json()
        return self.name + suffix

    def create_queue(self, *jobs: object, lease_ms: int = LEASE_MS, attempts: int = 3) -> None:
        settings = {"attempt_timeout_ms": lease_ms, "max_attempts": attempts, "backoff_min_ms": 10, "backoff_max_ms": 20}
        options = [f"--config={name}={value}" for name, value in settings.items()]
        self.team.run("subscription", "create", self.name, "--topic", self.create_topic(), "--pull", "--from=start", *options)
        if jobs:
            self.add(*jobs)

    def add(self, *jobs: object) -> None:
        self.team.request("POST", f"/v1/topics/{self.name}/records", [{"value": job} for job in jobs]).json()

    def records(self, suffix: str = "") -> Any:
        return self.team.request("GET", f"/v1/topics/{self.name}{suffix}/records").json()["records"]

    def dead_letters(self) -> dict[str, str]:
        """The headers of each, by the id of its job."""
        return {json.loads(record["value"])["id"]: str(record["headers"]) for record in self.records("_errors")}

    def leases(self) -> Any:
        return self.team.request("GET", f"/v1/subscriptions/{self.name}/leases").json()

    def receive(self) -> Any:
        """Takes jobs as another worker would."""
        return self.team.request("POST", f"/v1/subscriptions/{self.name}/receive?max=10&wait=20s").json()["messages"]

    def run(self, *arguments: object, stdin: str = "", **variables: str) -> Any:
        command = [*self.driver, *arguments]
        return json.loads(self.team.host.run(command, environment=self.environment | variables, stdin=stdin, timeout=TIMEOUT_SECONDS))

    def expect_error(self, text: str, *arguments: object, **variables: str) -> None:
        try:
            self.run(*arguments, **variables)
        except CommandError as error:
            assert text in error.stderr, f"expected {text} in: {error.stderr}"
        else:
            raise AssertionError(f"expected {text}, but the driver has succeeded")

    def start(self, *arguments: object) -> subprocess.Popen[bytes]:
        with self._events.open("ab") as events, self._log.open("ab") as log:
            process = self.team.host.popen([*self.driver, *arguments], environment=self.environment, stdout=events, stderr=log)
        self._processes.append(process)
        return process

    def work(self, concurrency: int = 1, *, timeout_ms: int = FOREVER_MS, grace_ms: int = FOREVER_MS) -> subprocess.Popen[bytes]:
        return self.start("work", self.name, concurrency, timeout_ms, grace_ms)

    def stop(self) -> None:
        """Stops the last driver gracefully."""
        self._processes[-1].terminate()
        expect_equal(self._processes[-1].wait(TIMEOUT_SECONDS), 0)

    def events(self, *kinds: str) -> list[Any]:
        *lines, _unfinished = self._events.read_text().split("\n")
        return [event for event in map(json.loads, lines) if event["event"] in kinds]

    def attempts(self) -> dict[str, list[int]]:
        """Of all runs, by the id of the job."""
        attempts: dict[str, list[int]] = {}
        for event in self.events("start"):
            attempts.setdefault(event["id"], []).append(event["attempt"])
        return attempts

    def wait_until(self, description: str, condition: Callable[[], object]) -> None:
        self.deployment.wait_until(description, condition, timeout=TIMEOUT_SECONDS, interval=0.2)

    def wait_for(self, count: int, kind: str) -> None:
        self.wait_until(f"the driver has printed {count} times {kind}", lambda: len(self.events(kind)) >= count)

    def wait_until_empty(self) -> None:
        self.wait_until(
            "all jobs are finished", lambda: self.team.request("GET", f"/v1/subscriptions/{self.name}").json()["lag_messages"] == 0
        )

    def output(self) -> str:
        return self._events.read_text()[-2000:] + self._log.read_text(errors="replace")[-3000:]


def expect_equal(actual: object, expected: object) -> None:
    assert actual == expected, f"expected {expected}, got {actual}"
