"""Reduces a response to the facts that depend on ACLs."""

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field

from tests.kafka.differences import Fields

REFUSALS = {29: "TOPIC", 30: "GROUP", 31: "CLUSTER", 53: "TRANSACTIONAL_ID"}
NAME_FIELDS = ("Name", "Topic", "TopicName", "GroupId", "TransactionalId", "ResourceName", "Key")
NO_OPERATIONS = -(2**31)
# Each broker has its own internal topics, only Flotilla has dead-letter topics, and temporary names depend on earlier requests.
UNLISTED = re.compile(r"^__|^_flotilla\.|_errors$|tmp")


@dataclass
class Verdict:
    facts: set[str] = field(default_factory=set)
    # Something was refused, or was left out of a list.
    is_denied: bool = field(default=False, compare=False)
    # Versions, and the codes and messages of errors, for the report.
    notes: list[str] = field(default_factory=list, compare=False)

    def add_response(self, path: str, entry: Fields, topic_names: Mapping[bytes, str]) -> None:
        names = [topic_names.get(entry.get("TopicId", b"")), *(entry.get(key) for key in NAME_FIELDS)]
        if name := next(filter(None, names), None):
            path += f"[{name}]"
        if code := entry.get("ErrorCode") or entry.get("PartitionErrorCode"):
            self._add_error(path, code, entry)
            self.is_denied |= code in REFUSALS
            return
        for key, value in entry.items():
            if key.endswith("ErrorCode") and value:
                self._add_error(f"{path}.{key}", value, entry)
            elif key.endswith("AuthorizedOperations") and value != NO_OPERATIONS:
                self.facts.add(f"{path}.{key}: {[bit for bit in range(32) if value >> bit & 1]}")
        for child in children(entry):
            self.add_response(path, child, topic_names)

    def add_list(self, names: Iterable[str], existing: Iterable[str]) -> None:
        listed = {name for name in names if not UNLISTED.search(name)}
        self.facts.update(f"lists {name}" for name in listed)
        self.is_denied |= not listed.issuperset(existing)

    def _add_error(self, path: str, code: int, entry: Fields) -> None:
        self.facts.add(f"{path}: {REFUSALS[code]}_AUTHORIZATION_FAILED" if code in REFUSALS else f"{path}: another error")
        self.notes.append(f"error {code} {entry.get('ErrorMessage') or ''}"[:160].strip())


def error_codes(entry: Fields) -> set[int]:
    codes = {value for key, value in entry.items() if key.endswith("ErrorCode") and value}
    return codes.union(*map(error_codes, children(entry)))


def children(entry: Fields) -> Iterator[Fields]:
    for value in entry.values():
        if isinstance(value, list) and value and isinstance(value[0], dict):
            yield from value
