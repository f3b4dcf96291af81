"""A server of SeaweedFS on loopback, with one bucket and without telemetry."""
import contextlib
import json
import shutil
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from benches.comparison import machine
from benches.comparison.processes import RunError, run, wait_until

from . import bucket

INSTALLER = Path(__file__).parents[2] / ".ci/seaweedfs"
PREFIX = "cluster"
PORT_OPTIONS = [f"{server}.{port}" for server in ("s3", "master", "volume", "filer") for port in ("port", "port.grpc")]


@dataclass(frozen=True)
class Store:
    address: str
    # The value of archive.credentials.
    credentials: str
    pid: int

    @property
    def url(self) -> str:
        return f"s3://{bucket.NAME}/{PREFIX}?endpoint=http://{self.address}&region={bucket.REGION}"


@contextlib.contextmanager
def seaweed(directory: Path) -> Iterator[Store]:
    """Creates the directory, and deletes it at the end."""
    program = run(INSTALLER, timeout=900).strip()
    (directory / "data").mkdir(parents=True)
    keys = {"accessKey": bucket.ACCESS_KEY, "secretKey": bucket.SECRET_KEY}
    identity = {"name": "test", "credentials": [keys], "actions": ["Admin", "Read", "Write", "List"]}
    (directory / "s3.json").write_text(json.dumps({"identities": [identity]}))
    (directory / "credentials").write_text(f"AWS_ACCESS_KEY_ID={bucket.ACCESS_KEY}\nAWS_SECRET_ACCESS_KEY={bucket.SECRET_KEY}\n")
    addresses = machine.free_addresses(len(PORT_OPTIONS))
    ports = [address.partition(":")[2] for address in addresses]
    command = [program, "-logtostderr", "server", "-dir=data", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false",
               "-master.volumeSizeLimitMB=4096", "-volume.max=100", "-s3", "-s3.config=s3.json", "-s3.port.iceberg=0",
               "-s3.localSocket=s3.sock", "-filer.localSocket=filer.sock",
               *(f"-{option}={port}" for option, port in zip(PORT_OPTIONS, ports, strict=True))]
    log = directory / "weed.log"
    with log.open("wb") as file:
        # It would take further identities and settings from the environment.
        server = subprocess.Popen(command, cwd=directory, env={"HOME": str(directory)}, stdin=subprocess.DEVNULL, stdout=file, stderr=file)
    try:
        wait_until("SeaweedFS has a bucket", lambda: server.poll() is not None or try_put(addresses[0], "", b""))
        # The first object creates the volumes, which takes a while.
        wait_until("SeaweedFS stores objects", lambda: server.poll() is not None or try_put(addresses[0], "probe", bytes(4096)))
        if server.poll() is not None:
            raise RunError(f"SeaweedFS ended with {server.returncode}: {log.read_text()[-1500:]}")
        yield Store(addresses[0], f"file:{directory / 'credentials'}", server.pid)
    finally:
        server.kill()
        server.wait()
        shutil.rmtree(directory)
        for port in ports:
            for socket in Path("/tmp").glob(f"seaweedfs-*-{port}.sock"):
                socket.unlink()


def try_put(address: str, key: str, body: bytes) -> bool:
    with contextlib.suppress(OSError, RunError), bucket.Bucket(address) as client:
        client.request("PUT", key, body=body)
        return True
    return False
