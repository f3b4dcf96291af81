"""What a deployment consists of."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

# The name of the team's key. Its rules cover the names that begin with "shop.".
TEAM = "shop"


@dataclass(frozen=True, kw_only=True)
class Options:
    """The default is one node on loopback, without TLS or authentication."""

    nodes: int = 1
    # Gives each node a network namespace and a zone name, and the clients another namespace.
    zones: bool = False
    round_trip_ms: float = 2
    tls: bool = False
    certificate_days: int = 365
    auth: bool = False
    # The limit of each node, including its page cache.
    memory_bytes: int | None = None
    # For all nodes. They override the settings of the harness.
    settings: Mapping[str, object] = field(default_factory=dict)
    environment: Mapping[str, str] = field(default_factory=dict)
    # A program that executes the node in its own place, such as ("taskset", "-c", "0").
    wrapper: Sequence[str] = ()


REFERENCE = Options(nodes=3, zones=True, tls=True, auth=True, memory_bytes=2 << 30)
