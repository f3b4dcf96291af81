"""Tests that the comparison finds each kind of fault."""

import unittest

from .history import History, Record, StoredRecord, violations

GIVEN = [Record("k", "a"), Record("k", "b")]
STORED = [StoredRecord(0, offset, record) for offset, record in enumerate(GIVEN)]


class HistoryTest(unittest.TestCase):
    def assert_found(self, text: str, acknowledged: list[StoredRecord], read: list[StoredRecord], stored_count: int = 2) -> None:
        self.assertIn(text, "\n".join(violations({"java": History(GIVEN, acknowledged, read)}, stored_count)))

    def test_repeated_read_is_no_violation(self) -> None:
        self.assertEqual(violations({"java": History(GIVEN, STORED, STORED * 2)}, 2), [])

    def test_lost_records_are_found(self) -> None:
        self.assert_found("not acknowledged", STORED[:1], STORED[:1], 1)
        self.assert_found("not read", STORED, STORED[:1])

    def test_duplicates_are_found(self) -> None:
        self.assert_found("the topic has 3", STORED, STORED, 3)
        self.assert_found("read, but not acknowledged", STORED, [*STORED, StoredRecord(0, 2, GIVEN[1])])

    def test_altered_key_is_found(self) -> None:
        self.assert_found("read, but not acknowledged", STORED, [STORED[0], StoredRecord(0, 1, Record("x", "b"))])

    def test_wrong_order_is_found(self) -> None:
        swapped = [StoredRecord(0, 0, GIVEN[1]), StoredRecord(0, 1, GIVEN[0])]
        self.assert_found("order of their key", swapped, swapped)
        self.assert_found("read out of order", STORED, STORED[::-1])
