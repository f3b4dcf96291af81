"""Plants violations in a correct history. The checker must find each of them."""
import unittest

from .checker import evidence, violations
from .history import History, Record, Start

FIRST = Record("a", 0, 0)
SECOND = Record("b", 0, 1)
UNACKNOWLEDGED = Record("c", 0, 2)


class CheckerTest(unittest.TestCase):
    def setUp(self) -> None:
        starts = [Start(1, "kill", "started", "started"), Start(2, "empty journal", "refused", "refused")]
        self.history = History(["a", "b", "c"], [FIRST, SECOND], starts, [True])
        self.read(FIRST, SECOND)

    def read(self, *records: Record) -> None:
        self.history.final_reads = {node: list(records) for node in (1, 2)}

    def expect(self, *kinds: str) -> None:
        self.assertEqual({found.partition(":")[0] for found in violations(self.history)}, set(kinds))

    def test_unacknowledged_record_may_be_stored_or_not(self) -> None:
        self.expect()
        self.read(FIRST, SECOND, UNACKNOWLEDGED)
        self.expect()

    def test_wrong_records_are_found(self) -> None:
        for kind, records in {
            "lost": [FIRST],
            "moved": [FIRST, SECOND._replace(offset=2)],
            "duplicate": [FIRST, SECOND, SECOND._replace(offset=2)],
            "never sent": [FIRST, SECOND, Record("d", 0, 2)],
        }.items():
            with self.subTest(kind):
                self.read(*records)
                self.expect(kind)

    def test_nodes_must_agree_on_unacknowledged_records(self) -> None:
        self.history.final_reads[2].append(UNACKNOWLEDGED)
        self.expect("diverged")

    def test_reused_offset_is_found_without_a_final_read(self) -> None:
        self.history.final_reads.clear()
        self.history.acknowledged.append(UNACKNOWLEDGED._replace(offset=1))
        self.expect("reused offset")

    def test_only_a_start_without_an_expectation_may_end_either_way(self) -> None:
        self.history.starts += [Start(1, "recent copy", "started", None), Start(1, "recent copy", "refused", None)]
        self.expect()
        self.history.starts += [Start(1, "old copy", "started", "refused"), Start(1, "kill", "refused", "started")]
        self.expect("wrongly started", "wrongly refused")

    def test_kill_after_the_end_of_a_move_is_no_evidence(self) -> None:
        self.assertTrue(all(evidence(self.history).values()))
        self.history.interruptions = [False]
        self.assertEqual(evidence(self.history)["interrupted moves"], 0)
