"""What the clients have learned from the registry. A run consists of phases, and no request lasts from one into the next."""
import json
from dataclasses import dataclass, field
from pathlib import Path
from typing import Literal, NamedTuple, Self

# None of these Avro types can be read as another.
DEFAULTS = {"int": 0, "string": "", "boolean": False}

Source = Literal["registration", "read by id", "read by version", "list"]


class Schema(NamedTuple):
    """An Avro record whose fields all have defaults, so only the type of the field `shared` can be incompatible."""

    # The name of a field that no other schema has.
    name: str
    shared_type: str | None

    @classmethod
    def parse(cls, text: str) -> Self:
        own, *shared = json.loads(text)["fields"]
        return cls(own["name"], shared[0]["type"] if shared else None)

    def text(self) -> str:
        types = {self.name: "int", "shared": self.shared_type}
        fields = [{"name": name, "type": kind, "default": DEFAULTS[kind]} for name, kind in types.items() if kind]
        return json.dumps({"type": "record", "name": "Value", "fields": fields})

    def conflicts_with(self, other: Self) -> bool:
        return bool(self.shared_type and other.shared_type) and self.shared_type != other.shared_type


class Observation(NamedTuple):
    phase: int
    source: Source
    id: int
    schema: Schema
    # A read by id has neither.
    subject: str | None = None
    version: int | None = None


@dataclass
class History:
    observations: list[Observation] = field(default_factory=list)
    # The phases that end in a disaster, with its name. Only their changes may be lost.
    disasters: dict[int, str] = field(default_factory=dict)
    # Subjects and versions whose deletion was requested, with any result.
    deletions: list[tuple[str, int]] = field(default_factory=list)
    # The statuses of incompatible registrations that were sent to all nodes at once, by subject.
    races: dict[str, list[int]] = field(default_factory=dict)
    # In this phase, a node has denied the id of this earlier observation.
    unknown_ids: list[tuple[int, Observation]] = field(default_factory=list)
    # All versions that each node has at the end.
    final_lists: dict[int, list[Observation]] = field(default_factory=dict)

    def write(self, file: Path) -> None:
        with file.open("w") as lines:
            for name, entries in vars(self).items():
                for entry in entries.items() if isinstance(entries, dict) else entries:
                    print(json.dumps([name, entry]), file=lines)
