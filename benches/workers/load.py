"""The workers and the jobs of one measurement."""
from dataclasses import dataclass

PARTITIONS = 12
LEASE_MS = 3_000
ATTEMPTS = 5
BATCH = 10
SHARE_CLIENTS = ("java", "librdkafka", "franz-go")
LIBRARIES = ("python", "typescript", "go", "rust")


@dataclass(frozen=True)
class Load:
    row: str
    client: str
    # Share consumers, or concurrent handlers of a library, in all processes together.
    workers: int
    jobs: int
    job_ms: int
    # Only for share consumers.
    batch: int = BATCH
    has_poison: bool = False

    @property
    def is_share_group(self) -> bool:
        return self.client in SHARE_CLIENTS

    @property
    def processes(self) -> int:
        """Share consumers have their own connections, so they can be threads of one process unless it crashes."""
        return 1 if self.workers % 2 or (self.is_share_group and not self.has_poison) else 2

    def is_poison(self, job: int) -> bool:
        return self.has_poison and job % 100 == 50
