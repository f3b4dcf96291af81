import unittest

from .checker import violations
from .history import History, NamedRange, Write


def history(is_handover, writes, kept, **more):
    records = {(write.partition, write.offset): write.value for write in kept}
    return History(is_handover, writes, "standby", records, **more)


OLD = Write("primary", "old", 0, 0, 1, 2)
LATE = Write("primary", "late", 1, 0, 7, 8)
NEW = Write("standby", "new", 0, 1, 5, 6)


class CheckerTest(unittest.TestCase):
    def test_handover_must_keep_everything_even_if_it_names_the_loss(self):
        self.assertEqual(violations(history(True, [OLD, NEW], [OLD, NEW])), [])
        self.assertEqual(violations(history(True, [OLD, NEW], [NEW], named=[NamedRange(0, 0, 0)])), [f"loss: {OLD}"])

    def test_write_to_the_primary_after_one_to_the_standby_shows_two_writers(self):
        self.assertEqual(violations(history(True, [NEW, LATE], [NEW, LATE])), [f"two writers: {LATE}"])

    def test_failover_may_lose_only_what_it_names(self):
        def found(**more):
            return len(violations(history(False, [OLD, LATE, NEW], [NEW], **more)))

        self.assertEqual(found(), 2)
        self.assertEqual(found(point_at=3, saved={"late"}), 1)
        self.assertEqual(found(point_at=3, saved={"late", "old"}), 1)
        self.assertEqual(found(point_at=3, saved={"late"}, named=[NamedRange(0, 0, 0)]), 0)

    def test_successor_may_lose_none_of_its_own_writes(self):
        self.assertEqual(violations(history(False, [NEW], [], named=[NamedRange(0, 0, 9)])), [f"unnamed loss: {NEW}"])
