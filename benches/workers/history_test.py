import json
import unittest

from .history import History


def history(*runs: tuple[str, int, int]) -> History:
    """A run is a job, its attempt and its start. It takes a second."""
    recorded = History()
    for job, attempt, start in runs:
        for event, second in (("start", start), ("done", start + 1)):
            recorded.add(json.dumps({"event": event, "id": job, "attempt": attempt, "at_ms": 1000 * second}))
    return recorded


class HistoryTest(unittest.TestCase):
    def test_working_time_excludes_the_wait_for_the_first_job(self) -> None:
        figures = history(("a", 1, 15), ("b", 1, 16)).figures(["a", "b"], began_at=10)
        self.assertEqual(figures, {"jobs": 2, "not_done": 0, "repeated": 0, "lost_attempts": 0, "seconds": 7, "working_seconds": 2})

    def test_repetitions_and_lost_attempts_are_counted_separately(self) -> None:
        figures = history(("a", 1, 1), ("a", 1, 2), ("b", 3, 3)).figures(["a", "b"], began_at=0)
        self.assertEqual((figures["repeated"], figures["lost_attempts"]), (1, 2))

    def test_incomplete_work_has_no_time(self) -> None:
        figures = history(("a", 1, 1)).figures(["a", "b"], began_at=0)
        self.assertEqual(figures, {"jobs": 2, "not_done": 1, "repeated": 0, "lost_attempts": 0})

    def test_only_a_new_job_ends_a_pause(self) -> None:
        recorded = history(("a", 1, 11), ("a", 2, 13), ("b", 1, 18))
        self.assertEqual(recorded.longest_pause(10, 20), 7)
        self.assertEqual(recorded.longest_pause(10, 30), 12)
