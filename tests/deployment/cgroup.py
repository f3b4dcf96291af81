"""Limits of memory and of the disk that the kernel enforces."""

import os
import secrets
from dataclasses import dataclass
from pathlib import Path

from .guardian import Guardian

ROOT = Path("/sys/fs/cgroup")


@dataclass(frozen=True)
class DiskLimit:
    """Reads and writes each have these limits."""

    bytes_per_second: int
    operations_per_second: int


def create_cgroup(memory_bytes: int, guardian: Guardian) -> Path:
    """Raises OSError if this process may not create a cgroup with the memory controller."""
    cgroup = _parent() / f"flotilla-{secrets.token_hex(6)}"
    guardian.remove_later(cgroup)
    cgroup.mkdir()
    if (cgroup / "memory.max").exists():
        (cgroup / "memory.max").write_text(str(memory_bytes))
        _limit_swap(cgroup / "memory.swap.max", 0)
    else:
        (cgroup / "memory.limit_in_bytes").write_text(str(memory_bytes))
        _limit_swap(cgroup / "memory.memsw.limit_in_bytes", memory_bytes)
    return cgroup


def limit_disk(pid: int, directory: Path, limit: DiskLimit, guardian: Guardian) -> None:
    """Limits what a running process transfers to and from the disk of `directory`. It must have a cgroup of `create_cgroup`."""
    device = directory.stat().st_dev
    block = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}").resolve()
    disk = ((block.parent if (block / "partition").exists() else block) / "dev").read_text().strip()
    own = _cgroups_of(pid)
    if "blkio" not in own:
        rates = f"rbps={limit.bytes_per_second} wbps={limit.bytes_per_second}"
        operations = f"riops={limit.operations_per_second} wiops={limit.operations_per_second}"
        (ROOT / own[""] / "io.max").write_text(f"{disk} {rates} {operations}")
        return
    # Version 1 misses what the kernel writes back by itself, but a node syncs what it writes.
    cgroup = ROOT / "blkio" / own["blkio"] / f"flotilla-{secrets.token_hex(6)}"
    guardian.remove_later(cgroup)
    cgroup.mkdir()
    for direction in "read", "write":
        (cgroup / f"blkio.throttle.{direction}_bps_device").write_text(f"{disk} {limit.bytes_per_second}")
        (cgroup / f"blkio.throttle.{direction}_iops_device").write_text(f"{disk} {limit.operations_per_second}")
    (cgroup / "cgroup.procs").write_text(str(pid))


def _cgroups_of(pid: int) -> dict[str, str]:
    """The path for each set of controllers. That of version 2 has the empty name."""
    lines = (line.split(":", 2) for line in Path(f"/proc/{pid}/cgroup").read_text().splitlines())
    return {controllers: path.lstrip("/") for _, controllers, path in lines}


def _limit_swap(file: Path, limit: int) -> None:
    # Kernels without swap accounting lack the file.
    if file.exists():
        file.write_text(str(limit))


def _parent() -> Path:
    own = _cgroups_of(os.getpid())
    if "memory" in own:
        return ROOT / "memory" / own["memory"]
    # In version 2, a cgroup with processes cannot pass controllers on, so the new one goes to the nearest ancestor that does.
    cgroup = ROOT / own.get("", "")
    for ancestor in cgroup, *cgroup.parents:
        delegated = ancestor / "cgroup.subtree_control"
        if delegated.exists() and "memory" in delegated.read_text().split():
            return ancestor
    raise FileNotFoundError("no cgroup offers the memory controller")
