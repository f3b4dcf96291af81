"""What is measured, and how long."""
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path


@dataclass(frozen=True)
class Options:
    binary: Path
    baseline: Path | None = None
    baseline_name: str = ""
    # The binary of `make build`.
    build: Path | None = None
    driver: Path | None = None
    driver_options: Sequence[str] = ()
    is_quick: bool = False
    runs: int = 3
    seconds: float = 2.5
    pauses: int = 7
    replay_megabytes: int = 500
    cold_megabytes: int = 6_000
    start_megabytes: int = 20_000
    scale_megabytes: int = 200
    scale_partitions: int = 100
    scale_consumers: int = 2
    many_partitions: int = 1_000
    many_records: int = 600_000
    idle_replicas: int = 10_000
    idle_seconds: float = 10
    queue_records: int = 500_000
    queue_single_records: int = 4_000
    push_records: int = 100_000
    jobs: int = 1_000_000
    node_kills: int = 6
    hold_seconds: int = 600
    archive_megabytes: int = 10_000
    archive_partitions: int = 100
    archive_node_mebibytes: int | None = None
    archive_local_megabytes: int = 1_000
    archive_produce_megabytes: int = 1_500
    archive_quiet_partitions: int = 1_000
    archive_quiet_seconds: int = 40
