"""Memory limits that the kernel enforces."""

import secrets
from pathlib import Path

from .guardian import Guardian

ROOT = Path("/sys/fs/cgroup")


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


def _limit_swap(file: Path, limit: int) -> None:
    # Kernels without swap accounting lack the file.
    if file.exists():
        file.write_text(str(limit))


def _parent() -> Path:
    lines = (line.split(":", 2) for line in Path("/proc/self/cgroup").read_text().splitlines())
    own = {controllers: path.lstrip("/") for _, controllers, path in lines}
    if "memory" in own:
        return ROOT / "memory" / own["memory"]
    # In version 2, a cgroup with processes cannot pass controllers on, so the new one goes to the nearest ancestor that does.
    cgroup = ROOT / own.get("", "")
    for ancestor in cgroup, *cgroup.parents:
        delegated = ancestor / "cgroup.subtree_control"
        if delegated.exists() and "memory" in delegated.read_text().split():
            return ancestor
    raise FileNotFoundError("no cgroup offers the memory controller")
