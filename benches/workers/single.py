"""The rate of workers that take one job at a time and do no work, as in the row `pull-1`. Flotilla and NATS take turns."""
import contextlib
import time
from collections.abc import Iterator, Sequence
from pathlib import Path

from tests.deployment import TEAM, Deployment

from ..comparison import tools
from ..comparison.processes import parse_reading
from ..comparison.queues import RECORD_BYTES
from ..sustained.systems import Placement
from . import nats
from .load import PARTITIONS
from .programs import environment
from .systems import Flotilla
from .trial import RECOVERY_SECONDS, note

ROWS = {"single": Placement.REFERENCE, "single-loopback": Placement.LOOPBACK}
SYSTEMS = ("flotilla", "nats")
# By the number of workers.
JOBS = {1: 300, 16: 4_000}
# The first one warms up.
RUNS = range(6)


def measure(row: str, systems: Sequence[str], counts: Sequence[int], binary: Path, directory: Path) -> Iterator[tuple[str, int, float]]:
    """Yields the system, the number of workers and the rate of each run."""
    with contextlib.ExitStack() as stack:
        deployments = {name: stack.enter_context(Deployment(binary, ROWS[row].options(), directory / f"{row}-{name}")) for name in systems}
        for name, deployment in deployments.items():
            {"flotilla": prepare_flotilla, "nats": prepare_nats}[name](deployment, counts)
        time.sleep(RECOVERY_SECONDS)
        for workers in counts:
            for run in RUNS:
                for name in reversed(systems) if run % 2 else systems:
                    source = queue_name(workers, run) if name == "flotilla" else stream_name(workers)
                    report = run_program(deployments[name], name, source, JOBS[workers], workers, 1)
                    rate = parse_reading(report.splitlines()[-1])["rate"]
                    note(f"{row}, {name}, {workers} workers: {rate:.0f} jobs/s")
                    if run:
                        yield name, workers, rate


def prepare_flotilla(deployment: Deployment, counts: Sequence[int]) -> None:
    system = Flotilla(deployment)
    system.start()
    for workers in counts:
        topic = f"{TEAM}.{stream_name(workers)}"
        deployment.team.run("topic", "create", topic, "--partitions", PARTITIONS if deployment.options.zones else 1)
        jobs = [{"key": str(number), "value": "x" * RECORD_BYTES} for number in range(JOBS[workers])]
        for start in range(0, len(jobs), 500):
            deployment.team.request("POST", f"/v1/topics/{topic}/records", jobs[start:start + 500]).json()
        for run in RUNS:
            system.create_queue(queue_name(workers, run), topic)


def prepare_nats(deployment: Deployment, counts: Sequence[int]) -> None:
    nats.start(deployment)
    for workers in counts:
        run_program(deployment, "nats-fill", stream_name(workers), JOBS[workers], RECORD_BYTES)


def run_program(deployment: Deployment, command: str, *arguments: object) -> str:
    team = deployment.team
    return deployment.clients.run([tools.queues(), command, team.addresses("client"), *arguments], environment=environment(team))


def stream_name(workers: int) -> str:
    return f"jobs-{workers}"


def queue_name(workers: int, run: int) -> str:
    return f"{TEAM}.workers-{workers}-{run}"
