"""Writes and reads with Kafka's clients on the reference deployment while a node is killed. The last line is the verdict."""

import argparse
import dataclasses
import secrets
import subprocess
import sys
import time
from pathlib import Path

from tests.deployment import (
    REFERENCE,
    Deployment,
    DeploymentError,
    running,
    write_properties,
)

from .builds import BUILDS, build
from .history import History, Record, parse, violations

TOPIC = "shop.orders"
PARTITIONS = 12
KEYS = 200
# Each client gets a few records at a time, with different keys, so its batches are small.
ROUNDS = 600
RECORDS_PER_ROUND = 5
ROUND_SECONDS = 0.025
KILL_ROUND = 200
RESTART_ROUND = 400
TIMEOUT_SECONDS = 180


class Client:
    def __init__(self, language: str, build_directory: Path, deployment: Deployment, total: int) -> None:
        self.language = language
        self.given: list[Record] = []
        self._output = deployment.directory / f"{language}.out"
        self._log = deployment.directory / f"{language}.log"
        settings = deployment.team.java() if language == "java" else deployment.team.librdkafka()
        properties = write_properties(deployment.directory / f"{language}.properties", settings)
        command = ["timeout", "--foreground", TIMEOUT_SECONDS, *BUILDS[language].command, properties, total]
        with self._output.open("w") as output, self._log.open("w") as log:
            self._process = deployment.clients.popen(command, cwd=build_directory, stdin=subprocess.PIPE, stdout=output, stderr=log, bufsize=0)

    def write_round(self) -> None:
        assert self._process.stdin
        for _ in range(RECORDS_PER_ROUND):
            number = len(self.given)
            record = Record(f"customer-{number % KEYS}", f"{self.language}-{number}-{secrets.token_hex(40)}")
            self.given.append(record)
            try:
                self._process.stdin.write(f"{record.key} {record.value}\n".encode())
            except BrokenPipeError:
                raise self._failure() from None

    def end_input(self) -> None:
        assert self._process.stdin
        self._process.stdin.close()

    def is_working(self) -> bool:
        if self._process.poll() is not None:
            raise self._failure()
        history = self.history()
        return bool(history.acknowledged and history.read)

    def wait(self) -> None:
        if self._process.wait() != 0:
            raise self._failure()

    def history(self) -> History:
        output = self._output.read_text()
        return History(self.given, parse(output, "wrote"), parse(output, "read"))

    def describe(self) -> str:
        history = self.history()
        progress = f"{len(history.acknowledged)} of {len(self.given)} records acknowledged, {len(history.read)} read"
        return f"--- the client in {self.language}: {progress}\n{self._log.read_text()[-1500:]}"

    def _failure(self) -> DeploymentError:
        return DeploymentError(f"the client in {self.language} exited with {self._process.wait()}")


def main() -> int:
    arguments = parse_arguments()
    builds = {language: build(language) for language in arguments.clients.split(",")}
    total = len(builds) * ROUNDS * RECORDS_PER_ROUND
    started = time.monotonic()
    try:
        with running(arguments.binary, dataclasses.replace(REFERENCE, zones=not arguments.loopback), arguments.directory) as deployment:
            deployment.team.run("--timeout=60s", "topic", "create", TOPIC, "--partitions", PARTITIONS)
            clients = [Client(language, directory, deployment, total) for language, directory in builds.items()]
            try:
                found = run(deployment, clients)
            except DeploymentError:
                print(*(client.describe() for client in clients), sep="\n")
                print(*(f"--- node {node.number}\n{node.process.log_tail()}" for node in deployment.nodes if node.process), sep="\n")
                raise
    except DeploymentError as error:
        found = [str(error), *getattr(error, "__notes__", [])]
    summary = f"{total} records, written and read by the clients in {', '.join(builds)}; took {time.monotonic() - started:.0f} s"
    print(*found, f"verdict: {'FAIL' if found else 'PASS'} {summary}", sep="\n")
    return 1 if found else 0


def run(deployment: Deployment, clients: list[Client]) -> list[str]:
    """Returns the violations."""
    victim = secrets.choice(deployment.nodes)
    for client in clients:
        client.write_round()
    deployment.wait_until("all clients write and read", lambda: all(client.is_working() for client in clients))

    for number in range(1, ROUNDS):
        time.sleep(ROUND_SECONDS)
        for client in clients:
            client.write_round()
        if number == KILL_ROUND:
            victim.kill()
            print(f"killed node {victim.number}", flush=True)
        if number == RESTART_ROUND:
            wait_for_failover(deployment, clients)
            victim.start()

    for client in clients:
        client.end_input()
    for client in clients:
        client.wait()
    deployment.wait_until_ready()
    stored_count = len(deployment.team.run("consume", TOPIC).splitlines())
    return violations({client.language: client.history() for client in clients}, stored_count)


def wait_for_failover(deployment: Deployment, clients: list[Client]) -> None:
    """Otherwise a client that only waits for the return of the node would pass."""
    total = sum(len(client.given) for client in clients)

    def has_read_all(client: Client) -> bool:
        return client.is_working() and len({stored.record for stored in client.history().read}) >= total

    deployment.wait_until("all clients have read all records without the killed node", lambda: all(map(has_read_all, clients)), interval=0.2)


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python3 -m tests.kafka", description=__doc__)
    parser.add_argument("binary", type=Path, help="the program flotilla")
    parser.add_argument("--clients", default=",".join(BUILDS), help="default: %(default)s; the client in Python is librdkafka")
    parser.add_argument("--loopback", action="store_true", help="use no zones, which need root")
    parser.add_argument("--directory", type=Path, help="keep data and logs there")
    arguments = parser.parse_args()
    if unknown := set(arguments.clients.split(",")) - set(BUILDS):
        parser.error(f"there is no client in {', '.join(sorted(unknown))}")
    return arguments


if __name__ == "__main__":
    sys.exit(main())
