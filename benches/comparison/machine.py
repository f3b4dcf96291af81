"""What Linux reports about the machine and its processes. Nothing here changes a setting of the machine."""
import contextlib
import os
import platform
import re
import socket
import time
from pathlib import Path

from .processes import RunError, run

# The last bits of the id of a clock that counts the run time of a whole process, see clock_getcpuclockid(3).
PROCESS_CLOCK = 2
SECTOR_BYTES = 512


def describe(directory: Path) -> str:
    models = re.findall(r"model name\s*: (.*)", Path("/proc/cpuinfo").read_text()) or [platform.machine()]
    memory = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / 2**30
    file_system = run("findmnt", "--noheadings", "--output", "FSTYPE", "--target", directory).split()[-1]
    kernel = ".".join(platform.release().split(".")[:2])
    return f"{len(os.sched_getaffinity(0))} processors ({models[0]}), {memory:.0f} GiB of memory, {file_system}, Linux {kernel}"


def ticks() -> tuple[int, int, int]:
    """The time of all processors so far: busy, taken by the host of a virtual machine, and in total."""
    user, nice, system, idle, waiting, interrupts, soft, stolen = map(int, Path("/proc/stat").read_text().split()[1:9])
    busy = user + nice + system + interrupts + soft
    return busy, stolen, busy + idle + waiting + stolen


def busy_cores(seconds: float) -> float:
    before = ticks()[0]
    time.sleep(seconds)
    return (ticks()[0] - before) / os.sysconf("SC_CLK_TCK") / seconds


def cpu_seconds(pid: int) -> float:
    return time.clock_gettime(~pid << 3 | PROCESS_CLOCK)


def thread_seconds(pid: int) -> dict[tuple[str, str], float]:
    """The CPU time of each thread, by its id and name."""
    threads = {}
    for task in Path(f"/proc/{pid}/task").iterdir():
        # A thread can end at any time.
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            threads[task.name, (task / "comm").read_text().strip()] = int((task / "schedstat").read_text().split()[0]) / 1e9
    return threads


def memory_mb(pid: int, field: str = "VmRSS") -> float:
    return number_in(f"/proc/{pid}/status", field) * 1024 / 1e6


def disk_read_bytes(pid: int) -> int:
    return number_in(f"/proc/{pid}/io", "read_bytes")


def written_bytes(directory: Path) -> int:
    """What all processes have written to the device of the directory, or have left in the page cache to be written."""
    waiting = number_in("/proc/meminfo", "Dirty") + number_in("/proc/meminfo", "Writeback")
    return SECTOR_BYTES * device_statistics(directory)[6] + 1024 * waiting


def read_operations(directory: Path) -> int:
    """Those of all processes, on the device of the directory."""
    return device_statistics(directory)[0]


def device_statistics(directory: Path) -> list[int]:
    device = directory.stat().st_dev
    statistics = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat")
    if not statistics.exists():
        raise RunError(f"Linux does not count the transfers of {directory}: use --data-dir with a file system on one block device")
    return [int(field) for field in statistics.read_text().split()]


def stored_bytes(directory: Path) -> int:
    total = 0
    for parent, _, names in os.walk(directory):
        for name in names:
            # A running node can delete a file at any time.
            with contextlib.suppress(FileNotFoundError):
                total += SECTOR_BYTES * Path(parent, name).lstat().st_blocks
    return total


def number_in(file: str, field: str) -> int:
    found = re.search(rf"^{field}:\s+(\d+)", Path(file).read_text(), re.MULTILINE)
    if not found:
        raise ProcessLookupError(f"{file} has no {field}: the process has ended")
    return int(found[1])


def evict(directory: Path) -> None:
    """Removes the files of this directory from the page cache, and no others."""
    for path in directory.rglob("*"):
        # A running node can delete a file at any time.
        with contextlib.suppress(FileNotFoundError, IsADirectoryError), path.open("rb") as file:
            os.fdatasync(file)
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def free_addresses(count: int) -> list[str]:
    with contextlib.ExitStack() as stack:
        listeners = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(count)]
        return [f"127.0.0.1:{listener.getsockname()[1]}" for listener in listeners]
