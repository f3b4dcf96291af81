"""What the clients have written and read, and how the nodes have started after their faults."""
import json
from dataclasses import dataclass, field
from pathlib import Path
from typing import Literal, NamedTuple

Outcome = Literal["started", "refused"]


class Record(NamedTuple):
    id: str
    partition: int
    offset: int


class Start(NamedTuple):
    node: int
    fault: str
    outcome: Outcome
    # None if both outcomes are correct.
    expected: Outcome | None


@dataclass
class History:
    # No id is sent twice.
    sent: list[str] = field(default_factory=list)
    acknowledged: list[Record] = field(default_factory=list)
    starts: list[Start] = field(default_factory=list)
    # For each kill during a move, whether the data directory still had files of the journal.
    interruptions: list[bool] = field(default_factory=list)
    # All records that each node has at the end.
    final_reads: dict[int, list[Record]] = field(default_factory=dict)

    def write(self, file: Path) -> None:
        with file.open("w") as lines:
            for name, entries in vars(self).items():
                for entry in entries.items() if isinstance(entries, dict) else entries:
                    print(json.dumps([name, entry]), file=lines)
