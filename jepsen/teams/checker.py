"""Judges a history. Each violation begins with its kind."""
import math
from collections import Counter, defaultdict
from collections.abc import Iterator
from typing import NamedTuple

from .history import ADMINISTRATOR, History, Message, Removal, Seen, Source

# A removal excuses a reader only if the reader had less time than this, not counting recorded delays.
READER_SECONDS = 45
# Nodes measure sizes periodically.
QUOTA_SECONDS = 10
# A scheduled message that was published this shortly before a restore of the cluster can be published again.
RESTORE_SECONDS = 15

DELETED = "topic deleted"
RESTORED = "topic deleted and restored"
CLUSTER_RESTORED = "cluster restored"


class Missing(NamedTuple):
    message: Message
    source: Source
    reader: str
    excuse: str | None


def violations(history: History) -> Iterator[str]:
    yield from check_observations(history)
    yield from check_repeats(history)
    yield from check_outcomes(history)
    for message, source, reader, excuse in missing(history):
        if excuse is None:
            yield f"lost: {describe(message)} has not reached the {source} of {reader}"


def excused(history: History) -> Counter[str]:
    """The number of messages for each excuse. A final read that lacks a removed record is counted separately."""
    pairs = {(one.excuse + (" (final read)" if one.source == "final read" else ""), one.message.id)
             for one in missing(history) if one.excuse}
    return Counter(excuse for excuse, _ in pairs)


def missing(history: History) -> Iterator[Missing]:
    """An accepted message must reach each group and subscription of its topic, and must be in the topic at the end."""
    arrived = {(seen.message, seen.source, seen.subscription or seen.team) for seen in history.seen}
    for message in history.messages.values():
        if message.outcome != "accepted" or message.kind == "filler":
            continue
        incarnation = history.incarnations[message.incarnation]
        readers: list[tuple[Source, str]] = [("final read", ADMINISTRATOR)]
        readers += [("group", team) for team in incarnation.readers]
        readers += [("webhook", name) for name in incarnation.subscriptions]
        for source, reader in readers:
            if (message.id, source, reader) in arrived:
                continue
            excuse: str | None
            if (message.id, "dead letter", reader) in arrived:
                excuse = "dead letter"
            elif (message.id, "failed", message.sender) in arrived and was_due_without_topic(history, message):
                excuse = "failed scheduled message"
            else:
                excuse = next((one.reason for one in history.removals if excuses(history, one, message, source)), None)
            yield Missing(message, source, reader, excuse)


def was_due_without_topic(history: History, message: Message) -> bool:
    topic = history.incarnations[message.incarnation].topic
    is_deleted = any(one.reason == DELETED and one.incarnation == message.incarnation for one in history.removals)
    return is_deleted or any(one.reason == RESTORED and one.subject == topic and message.earliest <= one.end for one in history.delays)


def excuses(history: History, removal: Removal, message: Message, source: Source) -> bool:
    if removal.incarnation != message.incarnation or message.earliest > removal.end:
        return False
    if removal.key and not (message.key == removal.key and has_successor(history, message, removal.end)):
        return False
    topic = history.incarnations[message.incarnation].topic
    return source == "final read" or undisturbed_seconds(history, topic, message.latest, removal.start) < READER_SECONDS


def has_successor(history: History, message: Message, end: float) -> bool:
    return any((other.incarnation, other.key) == (message.incarnation, message.key) and message.earliest < other.earliest <= end
               and other.outcome in ("accepted", "unknown") for other in history.messages.values())


def undisturbed_seconds(history: History, topic: str, start: float, end: float) -> float:
    seconds = 0.0
    for delay in sorted(history.delays, key=lambda delay: delay.start):
        if topic.startswith(delay.subject) and delay.start < end:
            seconds += max(0, delay.start - start)
            start = max(start, delay.end)
    return seconds + max(0, end - start)


def check_observations(history: History) -> Iterator[str]:
    deletions = {one.incarnation: one.end for one in history.removals if one.reason == DELETED}
    for seen in history.seen:
        where = f"the {seen.source} of {seen.subscription or seen.team}"
        if (message := history.messages.get(seen.message)) is None:
            yield f"never sent: {seen.message} has reached {where}"
            continue
        is_orphan = seen.source == "failed" and seen.time > deletions.get(message.incarnation, math.inf)
        allowed = (message.sender,) if is_orphan else history.incarnations[message.incarnation].readers
        if seen.team not in (*allowed, ADMINISTRATOR):
            yield f"wrong team: {describe(message)} has reached {where}"
        elif seen.incarnation not in ("", message.incarnation):
            yield f"wrong topic: {describe(message)} is in {seen.incarnation}"
        elif message.outcome not in ("accepted", "unknown"):
            yield f"not accepted: {describe(message)} was {message.outcome}, and has reached {where}"


def check_repeats(history: History) -> Iterator[str]:
    """A message has one position and one `webhook-id`, and a `webhook-id` names one message."""
    first: dict[tuple[str, bool], Seen] = {}
    named: defaultdict[str, set[str]] = defaultdict(set)
    for seen in history.seen:
        if not seen.identity or (message := history.messages.get(seen.message)) is None:
            continue
        is_pushed = seen.source in ("webhook", "attempt")
        earlier = first.setdefault((seen.message, is_pushed), seen)
        if earlier.identity != seen.identity and not may_be_published_again(history, message):
            yield f"unrecognisable repeat: {describe(message)} has come as {earlier.identity} and as {seen.identity}"
        if is_pushed:
            named[seen.identity].add(seen.message)
    yield from (f"reused id: {identity} stands for {sorted(ids)}" for identity, ids in named.items() if len(ids) > 1)


def may_be_published_again(history: History, message: Message) -> bool:
    restores = (one for one in history.delays if one.reason == CLUSTER_RESTORED)
    return message.kind == "scheduled" and any(one.start - RESTORE_SECONDS <= message.earliest <= one.end for one in restores)


def check_outcomes(history: History) -> Iterator[str]:
    for message in history.messages.values():
        if message.kind == "invalid" and message.outcome == "accepted":
            yield f"schema ignored: {describe(message)} was accepted"
        if message.outcome != "over quota" or history.incarnations[message.incarnation].owner != message.sender:
            continue
        excesses = (one for one in history.excesses if one.subject == message.sender)
        if not any(one.start <= message.latest and message.earliest <= one.end + QUOTA_SECONDS for one in excesses):
            yield f"unfair refusal: {describe(message)}: {message.detail}"


def describe(message: Message) -> str:
    return f"{message.id} ({message.kind}, to {message.incarnation})"
