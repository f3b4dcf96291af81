"""Plants violations in a correct history. The checker must find each of them."""
import unittest

from .checker import evidence, violations
from .history import History, Observation, Schema

INT = Schema("a", "int")
STRING = Schema("b", "string")
PLAIN = Schema("c", None)
KEPT = Observation(0, "registration", 1, INT, "s", 1)
LOST = Observation(1, "registration", 2, Schema("d", "int"), "s", 2)
# After the restore, it gets the version of the lost one, but another id.
LATER = Observation(2, "registration", 100, Schema("e", "int"), "s", 2)


class CheckerTest(unittest.TestCase):
    def setUp(self) -> None:
        self.history = History([KEPT, LOST, LATER], {1: "restore"}, races={"r": [409, 200, 0]}, unknown_ids=[(2, LOST)],
                               final_lists={1: [KEPT, LATER], 2: [KEPT, LATER]})

    def expect(self, *kinds: str) -> None:
        self.assertEqual({found.partition(":")[0] for found in violations(self.history)}, set(kinds))

    def add(self, seen: Observation) -> None:
        self.history.observations.append(seen)
        for versions in self.history.final_lists.values():
            versions.append(seen)

    def test_only_a_disaster_excuses_a_loss(self) -> None:
        self.expect()
        self.history.disasters = {}
        self.expect("lost", "reused version", "unknown id")

    def test_id_of_a_lost_schema_must_not_be_reused(self) -> None:
        self.add(Observation(2, "read by id", LOST.id, PLAIN))
        self.expect("reused id")

    def test_version_has_one_id_before_and_after_a_disaster(self) -> None:
        for phase, version in (0, 1), (1, 1), (1, 2), (2, 1), (2, 2):
            self.setUp()
            self.add(Observation(phase, "read by version", 7, PLAIN, "s", version))
            self.expect("reused version")

    def test_every_node_must_have_an_earlier_registration(self) -> None:
        self.history.final_lists[2].remove(KEPT)
        self.expect("lost")

    def test_id_must_be_known_until_its_disaster(self) -> None:
        for denial in (1, LOST), (2, KEPT):
            self.history.unknown_ids = [denial]
            self.expect("unknown id")

    def test_version_must_be_compatible_with_the_last_that_is_not_deleted(self) -> None:
        self.add(Observation(2, "registration", 101, STRING, "s", 3))
        self.expect("incompatible")
        self.history.deletions.append(("s", 2))
        self.expect("incompatible")
        self.history.deletions.append(("s", 1))
        self.expect()

    def test_race_has_one_winner(self) -> None:
        self.history.races["r"] = [200, 409, 200]
        self.expect("two winners")

    def test_disaster_without_a_loss_is_no_evidence(self) -> None:
        self.assertEqual(evidence(self.history)["ids lost by restore in phase 1"], 1)
        self.add(LOST)
        self.assertEqual(evidence(self.history)["ids lost by restore in phase 1"], 0)
