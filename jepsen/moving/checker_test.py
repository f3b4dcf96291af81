"""The checker finds each kind of violation."""
import unittest

from .checker import Log, equal_logs, exact_counts, exactly_once


class CheckerTest(unittest.TestCase):
    def test_shifted_changed_and_missing_records_are_found(self):
        original = Log(0, 3, {0: 7, 2: 8})
        self.assertFalse(list(equal_logs("a", original, original, is_compacted=False)))
        for copy in [Log(0, 3, {0: 7, 1: 8}), Log(0, 3, {0: 7, 2: 9}), Log(0, 3, {0: 7}), Log(0, 4, {0: 7, 2: 8})]:
            self.assertTrue(list(equal_logs("a", original, copy, is_compacted=False)), copy)

    def test_compaction_excuses_only_superseded_records(self):
        original = Log(0, 3, {2: 8}, {b"k": 2})
        self.assertFalse(list(equal_logs("a", original, Log(0, 3, {0: 7, 2: 8}, {b"k": 2}), is_compacted=True)))
        for copy in [Log(0, 3, {0: 7}, {b"k": 0}), Log(0, 3, {1: 5, 2: 8}, {b"deleted": 1, b"k": 2})]:
            self.assertTrue(list(equal_logs("a", original, copy, is_compacted=True)), copy)

    def test_lost_and_repeated_records_are_found(self):
        self.assertEqual([len(list(exactly_once("a", "xy", read))) for read in ["yx", "x", "xyy", "xx"]], [0, 1, 1, 2])

    def test_lost_state_and_repeated_input_are_found(self):
        for counts, violations in [([1, 2], 0), ([1, 1], 1), ([1], 1), ([1, 2, 3], 1)]:
            self.assertEqual(len(list(exact_counts("xx", [("x", count) for count in counts]))), violations)
