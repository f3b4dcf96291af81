"""Finds the violations in a history, and what it has not tested. Each violation begins with its kind."""
from collections import Counter
from collections.abc import Iterator
from http import HTTPStatus

from .history import History, Observation, Schema

# Of each kind in `evidence`.
EVIDENCE_MIN = 10


def violations(history: History) -> list[str]:
    found = [*reused_ids(history), *missing(history)]
    for timeline in timelines(history):
        found += wrong_versions(timeline, set(history.deletions))
    found += [f"two winners: {subject} has accepted incompatible schemas at once, with the statuses {statuses}"
              for subject, statuses in history.races.items() if statuses.count(HTTPStatus.OK) > 1]
    return list(dict.fromkeys(found))


def reused_ids(history: History) -> Iterator[str]:
    """No disaster excuses this."""
    first: dict[int, Observation] = {}
    for seen in history.observations:
        if first.setdefault(seen.id, seen).schema != seen.schema:
            yield f"reused id: {first[seen.id]}, but also {seen}"


def missing(history: History) -> Iterator[str]:
    for phase, seen in history.unknown_ids:
        if seen.phase == phase or seen.phase not in history.disasters:
            yield f"unknown id: a node has denied {seen} in phase {phase}"
    for node, versions in history.final_lists.items():
        present = {(listed.subject, listed.version, listed.id) for listed in versions}
        for seen in history.observations:
            if seen.subject and seen.phase not in history.disasters and (seen.subject, seen.version, seen.id) not in present:
                yield f"lost: node {node} lacks {seen}"


def timelines(history: History) -> Iterator[list[Observation]]:
    """The observations that must agree: those that had to last, and each phase before a disaster with its past."""
    lasting = [seen for seen in history.observations if seen.phase not in history.disasters]
    yield lasting
    for phase in history.disasters:
        yield [seen for seen in lasting if seen.phase < phase] + [seen for seen in history.observations if seen.phase == phase]


def wrong_versions(timeline: list[Observation], deletions: set[tuple[str, int]]) -> Iterator[str]:
    versions: dict[tuple[str, int], Observation] = {}
    for seen in timeline:
        if seen.subject and seen.version and (first := versions.setdefault((seen.subject, seen.version), seen)).id != seen.id:
            yield f"reused version: {first}, but also {seen}"
    for (subject, number), seen in versions.items():
        # A new version is not compared with deleted ones.
        previous = number - 1
        while (subject, previous) in deletions and conflicts(versions.get((subject, previous)), seen.schema):
            previous -= 1
        if conflicts(versions.get((subject, previous)), seen.schema):
            yield f"incompatible: {seen} follows {versions[subject, previous]}"


def conflicts(seen: Observation | None, schema: Schema) -> bool:
    return seen is not None and seen.schema.conflicts_with(schema)


def evidence(history: History) -> dict[str, int]:
    """A run proves something only if each of these has happened often enough."""
    sources = Counter(seen.source for seen in history.observations)
    registered = [seen for seen in history.observations if seen.source == "registration"]
    first_phases = {seen.id: seen.phase for seen in reversed(registered)}
    final = {version.id for versions in history.final_lists.values() for version in versions}
    counts = {
        "repeated schemas": len(registered) - len(first_phases),
        "reads by id": sources["read by id"],
        "reads by version": sources["read by version"],
        "races with a winner and a loser": sum({HTTPStatus.OK, HTTPStatus.CONFLICT} <= set(race) for race in history.races.values()),
        "ids at the end": len(final),
    }
    for phase, disaster in history.disasters.items():
        counts[f"ids lost by {disaster} in phase {phase}"] = sum(first == phase and id not in final for id, first in first_phases.items())
        counts[f"new ids in phase {phase + 1}"] = sum(first == phase + 1 for first in first_phases.values())
    return counts
