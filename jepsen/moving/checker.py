"""The properties of a move. Each function yields its violations."""
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field


@dataclass
class Log:
    start: int
    end: int
    # By offset: a digest of the timestamp, the key, the value and the headers.
    digests: dict[int, int] = field(default_factory=dict)
    # In a compacted topic, the last offset of each key that is not deleted.
    live: dict[bytes, int] = field(default_factory=dict)


def equal_logs(name: str, original: Log, copy: Log, *, is_compacted: bool) -> Iterator[str]:
    """Each side compacts at its own times, so a superseded record may be missing on either."""
    if (original.start, original.end) != (copy.start, copy.end):
        yield f"{name} has the offsets {original.start}..{original.end} in Kafka, and {copy.start}..{copy.end} in Flotilla"
    if is_compacted:
        offsets = original.digests.keys() & copy.digests.keys()
    else:
        offsets = original.digests.keys() | copy.digests.keys()
    if different := [offset for offset in offsets if original.digests.get(offset) != copy.digests.get(offset)]:
        yield f"{name} differs at {len(different)} offsets, from {min(different)} on"
    if keys := original.live.items() ^ copy.live.items():
        yield f"{name} has other last values, such as {min(keys)}"


def exactly_once(name: str, written: Iterable[str], read: Iterable[str]) -> Iterator[str]:
    expected = Counter(written)
    actual = Counter(read)
    if lost := expected - actual:
        yield f"{name} has lost {lost.total()} records, such as {min(lost)}"
    if extra := actual - expected:
        yield f"{name} has {extra.total()} repeated or unexpected records, such as {min(extra)}"


def exact_counts(words: Iterable[str], output: Iterable[tuple[str, int]]) -> Iterator[str]:
    """The counts of each word are 1, 2, 3 and so on, up to the number of its occurrences."""
    totals = Counter(words)
    counts = defaultdict(list)
    for word, count in output:
        counts[word].append(count)
    for word in sorted(totals.keys() | counts.keys()):
        if counts[word] != list(range(1, totals[word] + 1)):
            yield f"{word} occurs {totals[word]} times, but Streams has {len(counts[word])} counts that end with {counts[word][-3:]}"
