"""The two networks: loopback, and zones with a delay between them."""

import contextlib
import fcntl
import itertools
import os
import socket
import struct
import subprocess
import time
from pathlib import Path

from .errors import DeploymentError
from .guardian import Guardian
from .host import Host
from .namespace import Namespace
from .ports import LOOPBACK, Ports
from .process import Usage, usage_of

DEFAULT_PORTS = {"client": 7400, "peer": 7401, "http": 7402, "text": 7403, "kafka": 9092, "registry": 8081}

SUBNET = "10.77.0"
DEVICE = "zone"
# Nothing listens there, so a connection is refused after one round trip.
CLOSED_PORT = 9
MEASUREMENTS_MAX = 200

# From linux/if_tun.h.
TUNSETIFF = 0x400454CA
TUNSETOFFLOAD = 0x400454D0
IFF_TUN = 0x0001
IFF_NO_PI = 0x1000
IFF_VNET_HDR = 0x4000
TUN_F_CSUM = 0x01
TUN_F_TSO4 = 0x02


class Loopback:
    """The machine is the only host."""

    def __init__(self, guardian: Guardian, cleanup: contextlib.ExitStack) -> None:
        self.clients = Host(LOOPBACK, guardian)
        self._ports = Ports()
        cleanup.callback(self._ports.release)
        cleanup.callback(self.clients.close)

    def host(self, _number: int) -> Host:
        return self.clients

    def node_ports(self, _offset: int) -> dict[str, int]:
        return {name: self._ports.reserve() for name in DEFAULT_PORTS}


class Zones:
    """A host for each node, and one for the clients. They reach each other through router.c, and nothing else."""

    def __init__(self, count: int, directory: Path, guardian: Guardian, cleanup: contextlib.ExitStack) -> None:
        self._hosts: list[Host] = []
        devices = [self._add_host(guardian, cleanup) for _ in range(count + 1)]
        self.clients = self._hosts[-1]
        self.clients.run(["cc", "-O2", "-o", directory / "router", Path(__file__).with_name("router.c")])
        command = [directory / "router", *devices]
        self._router = self.clients.popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, pass_fds=devices, bufsize=0)
        cleanup.enter_context(self._router)

    def host(self, number: int) -> Host:
        if number >= len(self._hosts):
            raise DeploymentError(f"there is no zone for node {number}")
        return self._hosts[number - 1]

    def node_ports(self, offset: int) -> dict[str, int]:
        return {name: port + offset for name, port in DEFAULT_PORTS.items()}

    def set_round_trip(self, milliseconds: float) -> None:
        """Fails unless the new round trip is then measured between all hosts."""
        assert self._router.stdin and self._router.stdout
        self._router.stdin.write(b"%d\n" % round(milliseconds / 2 * 1e6))
        if not self._router.stdout.readline():
            raise DeploymentError(f"the router has exited with {self._router.wait()}")
        for source, target in itertools.combinations(self._hosts, 2):
            _verify_round_trip(source, target, milliseconds)

    def router_usage(self) -> Usage:
        return usage_of(self._router.pid)

    def _add_host(self, guardian: Guardian, cleanup: contextlib.ExitStack) -> int:
        """Returns the descriptor of its network device."""
        namespace = cleanup.enter_context(contextlib.closing(Namespace()))
        host = cleanup.enter_context(contextlib.closing(Host(f"{SUBNET}.{len(self._hosts) + 1}", guardian, namespace)))
        self._hosts.append(host)
        with host.entered():
            device = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
            cleanup.callback(os.close, device)
            fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", DEVICE.encode(), IFF_TUN | IFF_NO_PI | IFF_VNET_HDR))
            fcntl.ioctl(device, TUNSETOFFLOAD, TUN_F_CSUM | TUN_F_TSO4)
        # Clouds have jumbo frames between their zones.
        steps = ["link set lo up", f"address add {host.address}/24 dev {DEVICE}", f"link set {DEVICE} mtu 9000 txqueuelen 10000 up"]
        host.run(["ip", "-batch", "-"], stdin="\n".join(steps) + "\n")
        return device


def measure_round_trip_ms(source: Host, target: Host) -> float:
    with source.entered(), socket.socket() as probe:
        probe.settimeout(10)
        started = time.perf_counter()
        with contextlib.suppress(ConnectionRefusedError):
            probe.connect((target.address, CLOSED_PORT))
        return (time.perf_counter() - started) * 1000


def _verify_round_trip(source: Host, target: Host, expected_ms: float) -> None:
    # A busy machine makes single measurements longer, but none shorter.
    for _ in range(MEASUREMENTS_MAX):
        measured_ms = measure_round_trip_ms(source, target)
        if measured_ms < expected_ms:
            break
        if measured_ms < expected_ms * 1.1 + 1:
            return
    raise DeploymentError(f"the round trip from {source.address} to {target.address} takes {measured_ms:.2f} ms instead of {expected_ms} ms")
