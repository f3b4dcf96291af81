"""The commands that start the workers of each client."""
import sys
from collections.abc import Iterable
from pathlib import Path

from tests.deployment import Caller, Deployment, write_properties
from tests.libraries import drivers

from ..comparison import tools
from ..sustained.systems import short_java
from .load import LIBRARIES, Load

HANDLER_TIMEOUT_MS = 60_000
GRACE_MS = 25_000


class Programs:
    def __init__(self, clients: Iterable[str], directory: Path, binary: Path) -> None:
        """Builds them, which is impossible on the hosts of a deployment."""
        tools.java()
        tools.queues()
        self.drivers = {client: drivers.install(client, directory, binary) for client in clients if client in LIBRARIES}

    def command(self, load: Load, deployment: Deployment, name: str) -> list[object]:
        """That of one process. The topic has the same name as its group or queue."""
        team = deployment.team
        workers = load.workers // load.processes
        properties = deployment.directory / f"{name}.properties"
        arguments = [name, name, workers, load.batch]
        match load.client:
            case "java":
                return [*short_java(), "ShareWorkers", write_properties(properties, team.java()), *arguments]
            case "librdkafka":
                return [sys.executable, tools.BENCHES / "kafka/share_workers.py", write_properties(properties, team.librdkafka()), *arguments]
            case "franz-go":
                return [tools.queues(), "share", team.addresses("kafka"), *arguments]
            case library:
                return [*self.drivers[library], "work", name, workers, HANDLER_TIMEOUT_MS, GRACE_MS]


def environment(team: Caller) -> dict[str, str]:
    """For the drivers of the libraries, and for the program in ../queues."""
    return drivers.environment(team) | {"CA_FILE": str(team.ca_file or ""), "KEY_NAME": team.name, "KEY_FILE": str(team.key_file or "")}
