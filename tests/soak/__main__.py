"""Ages three nodes by a year under churn and kills. Fails if records are lost, if old state stays, or if a figure grows."""

import argparse
import contextlib
import dataclasses
import json
import shutil
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

from tests.deployment import REFERENCE, Deployment, Options, footprint, running

from .clock import Clock
from .plot import plot
from .sampling import SLICE_SECONDS, scrape
from .step import MONTHS, YEAR_DAYS, plan_steps
from .verdict import BASE_MONTH, Sample, compare
from .year import Year

# At the end, nothing of the last step of this month may be left.
EXPIRED_MONTH = 6
SETTINGS = {
    "broker.group_expiry_policy": "unconditional",
    # A jump of the clocks does not count towards the age of a group, even if it is confirmed.
    "broker.group_expiry_ms": 60_000,
    # Files, caches and logs are small, so that they are full before the first month that counts.
    "node.memory_bytes_max": "256MiB",
    "storage.journal_file_bytes": "1MiB",
    "storage.journal_bytes_max": "4MiB",
    "storage.segment_bytes_target": "2MiB",
    "storage.tail_cache_bytes": "1MiB",
    "storage.block_cache_bytes": "1MiB",
    "raft.image_entries": 20,
    # Each step has all periodic work.
    "storage.erase_within_ms": 60_000,
    "broker.retention_check_ms": SLICE_SECONDS * 1000,
    "broker.leader_balance_ms": 1000,
    "broker.leader_balance_patience_ms": 1000,
    "monitor.interval_ms": SLICE_SECONDS * 1000,
    # A busy machine must not cause elections.
    "raft.heartbeat_ms": 500,
    "raft.election_min_ms": 1500,
    "raft.election_max_ms": 2500,
}


def main() -> None:
    parser = argparse.ArgumentParser(prog="python3 -m tests.soak", description=__doc__)
    parser.add_argument("binary", type=Path)
    parser.add_argument("--out", type=Path, required=True, help="directory for the plot, the samples and the logs")
    parser.add_argument("--minutes", type=float, default=30, help="length of the year; a slow machine takes longer (default: %(default)s)")
    parser.add_argument("--loopback", action="store_true", help="use no network namespaces and no cgroups, which need root")
    arguments = parser.parse_args()
    if not 10 <= arguments.minutes <= 720:
        parser.error("--minutes must be from 10 to 720")
    options = dataclasses.replace(REFERENCE, zones=False, memory_bytes=None) if arguments.loopback else REFERENCE
    arguments.out.mkdir(parents=True, exist_ok=True)
    print(f"The plot is {arguments.out / 'soak.svg'}. The values below are those of node 1.", flush=True)
    with start(arguments.binary, options, arguments.out) as year:
        failures = soak(year, arguments.minutes * 60, arguments.out)
    if failures:
        sys.exit("\n".join(f"FAILED: {failure}" for failure in failures))
    print("All acknowledged records were read, old state is gone, and no figure has a slope.")


@contextlib.contextmanager
def start(binary: Path, options: Options, out: Path) -> Iterator[Year]:
    with tempfile.TemporaryDirectory() as directory:
        clock = Clock(Path(directory, "clock"))
        options = dataclasses.replace(options, settings=SETTINGS, environment=clock.environment(), certificate_days=2 * YEAR_DAYS)
        with Deployment(binary, options) as deployment, running(binary, Options(settings=SETTINGS)) as empty:
            for node in deployment.nodes:
                node.settings["outbound.allowed_networks"] = deployment.clients.address
            try:
                deployment.start()
                deployment.set_up()
                yield Year(deployment, clock, empty.nodes[0])
            finally:
                for log in deployment.directory.glob("*.log"):
                    shutil.copy(log, out)


def soak(year: Year, seconds: float, out: Path) -> list[str]:
    """Returns the failures."""
    steps = plan_steps(seconds)
    samples: list[Sample] = []
    failures = []
    started = time.monotonic()
    for step in steps:
        samples.append(year.run_step(step, seconds / len(steps)))
        values = "; ".join(f"{figure}: {of_nodes[0]:.1f}" for figure, of_nodes in samples[-1].values.items())
        print(f"{time.monotonic() - started:4.0f} s, month {step.month:2}: {values}", flush=True)
        (out / "samples.json").write_text(json.dumps([dataclasses.asdict(sample) for sample in samples]))
        (out / "soak.svg").write_text(plot(samples))
        if step.ends_month and step.month in (BASE_MONTH, MONTHS):
            save_details(year.deployment, out / f"month-{step.month}.txt")
        if step.ends_month and step.month == BASE_MONTH:
            failures += year.missing_storage_work()
    comparisons = compare(samples)
    print("", *comparisons, "", sep="\n", flush=True)
    failures += year.missing_expiries(next(step for step in steps if step.ends_month and step.month == EXPIRED_MONTH))
    return failures + [str(comparison) for comparison in comparisons if not comparison.passes]


def save_details(deployment: Deployment, file: Path) -> None:
    """The files and the metrics of node 1, which show the cause of a slope."""
    node = deployment.nodes[0]
    sizes = [f"{path} {status.st_size}" for path, status in footprint.files(node).items()]
    file.write_text("\n".join([*sorted(sizes), *sorted(filter(None, scrape(deployment, node).splitlines())), ""]))


if __name__ == "__main__":
    main()
