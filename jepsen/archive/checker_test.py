"""Plants defects in a correct restore. The checker must find each of them."""
import unittest

from .checker import loss_times, violations
from .history import (
    GROUP,
    PARTITIONS,
    PLAIN,
    PRODUCERS,
    TRANSACTIONAL,
    Contents,
    History,
    Outcome,
    Position,
    Record,
    Seen,
    Transaction,
)

OUTCOMES: list[Outcome] = ["committed", "aborted", "committed"]


class CheckerTest(unittest.TestCase):
    def setUp(self) -> None:
        self.before, self.history, self.after = Contents(), History(), Contents(ends={0: 5}, offsets={(PRODUCERS[0], 0): 3})
        records = {Position(PLAIN, 0, offset): Record(f"p{offset}", "right") for offset in range(5)}
        for at, outcome in enumerate(OUTCOMES):
            self.history.transactions[f"t{at}"] = Transaction(f"t{at}", PRODUCERS[0], at + 1, outcome, at)
            records |= {Position(TRANSACTIONAL, partition, at): Record(f"t{at}/{partition}", "right") for partition in PARTITIONS}
        self.history.sent = set(records.values())
        self.history.seen = [Seen(position, record, position.offset) for position, record in records.items()]
        self.after.records = records
        self.lose("t1")

    def lose(self, prefix: str) -> None:
        self.after.records = {position: record for position, record in self.after.records.items() if not record.key.startswith(prefix)}

    def expect(self, *kinds: str) -> None:
        self.assertEqual({found.partition(":")[0] for found in violations(self.before, self.history, self.after)}, set(kinds))

    def test_complete_restore_passes(self) -> None:
        self.expect()
        self.assertEqual(loss_times(self.history, self.after), [])

    def test_lost_end_passes_and_has_an_age(self) -> None:
        self.lose("p4")
        self.lose("t2")
        self.after.ends[0], self.after.offsets[PRODUCERS[0], 0] = 4, 1
        self.expect()
        self.assertCountEqual(loss_times(self.history, self.after), [2, 4])

    def test_transaction_without_one_record_is_torn(self) -> None:
        self.lose("t2/1")
        self.expect("torn transaction")

    def test_offset_without_its_transaction_is_torn(self) -> None:
        self.lose("t2")
        self.expect("torn transaction")

    def test_missing_record_is_a_gap(self) -> None:
        self.lose("p2")
        self.expect("gap")

    def test_missing_transaction_is_a_gap(self) -> None:
        self.lose("t0")
        self.expect("gap")

    def test_loss_from_an_earlier_restore_is_found(self) -> None:
        self.before = Contents({Position(PLAIN, 1, 0): Record("old", "right")}, offsets={(GROUP, 1): 1})
        self.expect("gap", "offset lost")

    def test_wrong_byte_is_found(self) -> None:
        self.after.records[Position(PLAIN, 0, 2)] = Record("p2", "wrong")
        self.expect("wrong bytes")

    def test_renumbered_record_is_found(self) -> None:
        self.after.records[Position(TRANSACTIONAL, 0, 7)] = self.after.records.pop(Position(TRANSACTIONAL, 0, 2))
        self.expect("wrong offset")

    def test_aborted_record_is_found(self) -> None:
        self.after.records[Position(TRANSACTIONAL, 0, 1)] = Record("t1/0", "right")
        self.expect("aborted record")

    def test_offset_beyond_the_end_is_found(self) -> None:
        self.after.offsets[GROUP, 0] = 6
        self.expect("offset ahead")
