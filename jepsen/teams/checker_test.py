"""Plants violations in a correct history. The checker must find each of them."""
import unittest

from .checker import CLUSTER_RESTORED, DELETED, RESTORED, excused, violations
from .history import (
    ADMINISTRATOR,
    History,
    Incarnation,
    Kind,
    Message,
    Outcome,
    Period,
    Removal,
    Seen,
    Source,
)

PRIVATE = "red.orders#1"
SHARED = "shared#2"


class CheckerTest(unittest.TestCase):
    def setUp(self) -> None:
        self.history = History({
            PRIVATE: Incarnation("red.orders", "red", ("red",), ("red.push",)),
            SHARED: Incarnation("shared", "", ("red", "blue")),
        })
        self.send("m")
        self.history.seen = [
            Seen("m", "group", "red", 101, incarnation=PRIVATE, identity="0@0"),
            Seen("m", "webhook", "red", 101, "red.push", identity="id-0"),
            Seen("m", "final read", ADMINISTRATOR, 900, incarnation=PRIVATE, identity="0@0"),
        ]

    def send(self, name: str, kind: Kind = "plain", outcome: Outcome = "accepted", incarnation: str = PRIVATE, time: float = 100) -> None:
        self.history.messages[name] = Message(name, kind, "red", incarnation, "key", time, time, outcome)

    def lose(self, *sources: Source) -> None:
        self.history.seen = [seen for seen in self.history.seen if seen.source not in sources]

    def expect(self, *kinds: str) -> None:
        self.assertEqual({found.partition(":")[0] for found in violations(self.history)}, set(kinds))

    def test_repeats_with_the_same_ids_pass(self) -> None:
        self.history.seen *= 2
        self.expect()
        self.assertEqual(excused(self.history), {})

    def test_loss_is_found_for_each_reader(self) -> None:
        for source in "group", "webhook", "final read":
            self.setUp()
            self.lose(source)
            self.expect("lost")

    def test_dead_letter_excuses_only_its_subscription(self) -> None:
        self.lose("webhook")
        self.history.seen.append(Seen("m", "dead letter", "red", 102, "red.push"))
        self.expect()
        self.assertEqual(excused(self.history), {"dead letter": 1})
        self.lose("group")
        self.expect("lost")

    def test_removal_excuses_only_recent_messages_of_its_topic(self) -> None:
        self.lose("group", "final read")
        for incarnation, start, kinds in (PRIVATE, 110, []), (SHARED, 110, ["lost"]), (PRIVATE, 90, ["lost"]), (PRIVATE, 200, ["lost"]):
            self.history.removals = [Removal(DELETED, incarnation, start, start + 1)]
            self.expect(*kinds)

    def test_delay_gives_only_its_readers_more_time(self) -> None:
        self.lose("group")
        self.history.removals = [Removal(DELETED, PRIVATE, 200, 201)]
        self.history.delays = [Period("access lost", "blue.", 99, 190)]
        self.expect("lost")
        self.history.delays = [Period("access lost", "red.", 99, 190)]
        self.expect()

    def test_compaction_excuses_only_replaced_records(self) -> None:
        self.lose("final read")
        self.history.removals = [Removal("compacted", PRIVATE, 200, 210, "key")]
        self.expect("lost")
        self.send("successor", outcome="unknown", time=150)
        self.expect()

    def test_scheduled_message_of_a_deleted_topic_must_fail(self) -> None:
        self.send("later", "scheduled", time=300)
        self.history.removals = [Removal(DELETED, PRIVATE, 200, 201)]
        self.expect("lost")
        self.history.seen.append(Seen("later", "failed", "red", 301))
        self.expect()
        self.history.removals = []
        self.expect("lost")

    def test_restored_topic_must_have_what_was_published_during_its_deletion(self) -> None:
        self.history.delays = [Period(RESTORED, "red.orders", 300, 302)]
        self.send("racing", "scheduled", time=301)
        self.expect("lost")

    def test_failed_message_of_a_deleted_topic_is_private(self) -> None:
        self.send("later", "scheduled", "unknown", SHARED)
        self.history.removals = [Removal(DELETED, SHARED, 90, 91)]
        self.history.seen.append(Seen("later", "failed", "blue", 101))
        self.expect("wrong team")

    def test_wrong_observations_are_found(self) -> None:
        self.send("aborted", "transaction", "aborted")
        self.send("other", outcome="unknown")
        correct = self.history.seen
        for kind, seen in {
            "wrong team": Seen("m", "probe", "blue", 102),
            "wrong topic": Seen("m", "group", "red", 102, incarnation=SHARED),
            "never sent": Seen("invented", "group", "red", 102),
            "not accepted": Seen("aborted", "group", "red", 102),
            "unrecognisable repeat": Seen("m", "webhook", "red", 102, "red.push", identity="id-1"),
            "reused id": Seen("other", "webhook", "red", 102, "red.push", identity="id-0"),
        }.items():
            self.history.seen = [*correct, seen]
            self.expect(kind)

    def test_only_a_scheduled_message_may_be_stored_again_by_a_restore(self) -> None:
        self.history.seen.append(Seen("m", "group", "red", 130, identity="0@1"))
        self.history.delays = [Period(CLUSTER_RESTORED, "", 102, 120)]
        self.expect("unrecognisable repeat")
        self.send("m", "scheduled")
        self.expect()

    def test_accepted_invalid_record_is_found(self) -> None:
        self.send("m", "invalid")
        self.expect("schema ignored")

    def test_refusal_needs_an_excess_of_the_same_team(self) -> None:
        self.send("shared", outcome="over quota", incarnation=SHARED)
        self.expect()
        self.send("private", outcome="over quota")
        for team, end, kinds in ("red", 110, []), ("blue", 110, ["unfair refusal"]), ("red", 60, ["unfair refusal"]):
            self.history.excesses = [Period("over quota", team, 50, end)]
            self.expect(*kinds)
