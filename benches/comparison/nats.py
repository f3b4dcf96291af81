"""Servers of NATS JetStream, and the load program in nats/. A topic is one stream, whatever its number of partitions."""
from pathlib import Path

from . import machine, tools
from .cluster import NODE_COUNT, Cluster
from .processes import Reading, parse_reading, run


class Nats(Cluster):
    label = f"NATS {tools.NATS_VERSION}"

    def __init__(self, directory: Path) -> None:
        free = machine.free_addresses(2 * NODE_COUNT)
        clients, routes = free[::2], ",".join(f"nats://{route}" for route in free[1::2])
        super().__init__(directory, [
            [tools.nats() / "nats-server", "--server_name", at + 1, "--addr", "127.0.0.1", "--port", clients[at].split(":")[1],
             "--jetstream", "--store_dir", directory / f"node-{at + 1}", "--cluster_name", "compared", "--cluster", route,
             "--routes", routes]
            for at, route in enumerate(routes.split(","))
        ])
        self.addresses = ",".join(clients)

    def wait_until_ready(self) -> None:
        self.wait_until("the servers of NATS are ready", lambda: all("Server is ready" in self.log(at).read_text() for at in self.nodes))

    def command(self, *arguments: object) -> list[object]:
        return [tools.nats() / "load", self.addresses, *arguments]

    def create_topic(self, name: str, partitions: int, *, flushes: bool) -> None:
        run(*self.command("create", name))

    def delete_topic(self, name: str) -> None:
        run(*self.command("delete", name))

    def produce(self, topic: str, count: int, size: int = 1024, window: int = 4096) -> Reading:
        return parse_reading(run(*self.command("produce", topic, count, size, window)))

    def replay(self, topic: str, count: int) -> Reading:
        return parse_reading(run(*self.command("replay", topic, count)))
