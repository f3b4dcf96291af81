"""Each violation must be detected, and the effects of kills must not count as one."""
import unittest

from .job_history import KEYS, JobHistory
from .processes import RunError

RECEIVE = ["a receiving .", "a received 0 ."]
ACCEPT = [*RECEIVE, "a accepting 0 ."]
SETTLE = [*ACCEPT, "a settled 0 ."]
RECEIVE_NEXT = ["b receiving .", f"b received {KEYS} ."]


def verify(lines, dead_letters=()):
    history = JobHistory(1)
    for line in lines:
        history.add(line)
    return history.verify(dead_letters)


class JobHistoryTest(unittest.TestCase):
    def test_violations_are_detected(self):
        for message, lines, dead_letters in [
            ("neither accepted", RECEIVE, []),
            ("neither accepted", [*ACCEPT, "a stale 0 ."], []),
            ("settled twice", [*SETTLE, "b accepting 0 .", "b settled 0 ."], []),
            ("both settled and dead", SETTLE, [0]),
            ("without a delivery", [], [0]),
            ("after their acceptance", [*SETTLE, *RECEIVE], []),
            ("unfinished when the next", [*RECEIVE, *RECEIVE_NEXT, "a accepting 0 .", "a settled 0 ."], []),
            ("after the next job", [*RECEIVE, *RECEIVE_NEXT, *RECEIVE], [0]),
        ]:
            with self.subTest(message), self.assertRaisesRegex(RunError, message):
                verify(lines, dead_letters)

    def test_acceptance_of_a_killed_worker_is_unanswered(self):
        self.assertEqual(verify([*ACCEPT, "a settled 0", *RECEIVE_NEXT])["unanswered"], 1)

    def test_late_response_is_no_violation(self):
        self.assertEqual(verify(["c receiving .", *SETTLE, *RECEIVE_NEXT, "c received 0 ."])["redeliveries"], 1)
