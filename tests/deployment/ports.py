"""Free ports on loopback."""

import random
import socket

from .errors import DeploymentError

LOOPBACK = "127.0.0.1"
# Below the ephemeral ports, so that no outgoing connection takes the port of a node that is down.
CANDIDATES = range(10_000, 20_000)
ATTEMPTS = 1000


class Ports:
    """Reserves TCP ports across processes, by holding the UDP ports with the same numbers."""

    def __init__(self) -> None:
        self._reservations: list[socket.socket] = []

    def reserve(self) -> int:
        # Seeded runs must not all try the same ports.
        for port in random.SystemRandom().sample(CANDIDATES, ATTEMPTS):
            reservation = socket.socket(type=socket.SOCK_DGRAM)
            try:
                reservation.bind((LOOPBACK, port))
                with socket.socket() as probe:
                    probe.bind((LOOPBACK, port))
            except OSError:
                reservation.close()
                continue
            self._reservations.append(reservation)
            return port
        raise DeploymentError(f"found no free port from {CANDIDATES.start} to {CANDIDATES.stop}")

    def release(self) -> None:
        while self._reservations:
            self._reservations.pop().close()


_process_ports = Ports()


def free_port() -> int:
    """A port for another server of the test. It is reserved until this process ends."""
    return _process_ports.reserve()
