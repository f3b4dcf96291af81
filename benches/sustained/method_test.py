"""A warm-up must not end on a false plateau, and must end at all."""
import dataclasses
import unittest

from .method import QUICK, VALID, WarmUp, Window, is_measured, judge_warm_up


def window(rate=80_000, **changes):
    return dataclasses.replace(Window(10, 10 * rate, cpu_seconds=12, compiling_seconds=0, is_journal_full=True, has_backlog=False), **changes)


def end_of_warm_up(windows, method=VALID):
    """The verdict, and the seconds until then."""
    for count in range(1, len(windows) + 1):
        if (verdict := judge_warm_up(windows[:count], method)) is not WarmUp.CONTINUES:
            return verdict, 10 * count
    return None


class WarmUpTest(unittest.TestCase):
    def test_constant_load_settles_after_two_minutes(self):
        self.assertEqual(end_of_warm_up([window()] * 40), (WarmUp.SETTLED, 120))

    def test_early_plateau_does_not_count(self):
        self.assertEqual(end_of_warm_up([window(30_000)] * 11 + [window()] * 30), (WarmUp.SETTLED, 140))

    def test_plateau_does_not_count_while_a_jvm_compiles(self):
        self.assertEqual(end_of_warm_up([window(compiling_seconds=1)] * 15 + [window()] * 30), (WarmUp.SETTLED, 180))

    def test_plateau_does_not_count_while_a_fixed_rate_catches_up(self):
        self.assertEqual(end_of_warm_up([window(has_backlog=True)] * 15 + [window()] * 30), (WarmUp.SETTLED, 180))

    def test_fixed_rate_settles_only_when_its_cost_does(self):
        falling = [window(cpu_seconds=12 * 1.06**left) for left in range(15, 0, -1)]
        self.assertEqual(end_of_warm_up(falling + [window()] * 30), (WarmUp.SETTLED, 170))

    def test_rates_must_agree_within_a_tenth(self):
        def alternating(rate):
            return [window(100_000, cpu_seconds=10), window(rate, cpu_seconds=rate / 10_000)] * 20

        self.assertEqual(end_of_warm_up(alternating(109_000)), (WarmUp.SETTLED, 120))
        self.assertEqual(end_of_warm_up(alternating(111_000)), (WarmUp.UNSETTLED, 300))

    def test_stalled_load_does_not_settle(self):
        self.assertEqual(end_of_warm_up([window(0)] * 40), (WarmUp.UNSETTLED, 300))

    def test_one_long_window_is_not_three(self):
        self.assertIs(judge_warm_up([window(seconds=150)], VALID), WarmUp.CONTINUES)

    def test_all_three_windows_need_a_full_journal_even_after_five_minutes(self):
        self.assertEqual(end_of_warm_up([window(is_journal_full=False)] * 35 + [window()] * 9), (WarmUp.SETTLED, 380))

    def test_journal_that_never_fills_is_a_failure(self):
        self.assertEqual(end_of_warm_up([window(is_journal_full=False)] * 100), (WarmUp.JOURNAL_NOT_FULL, 900))

    def test_quick_run_does_not_wait_for_the_journal(self):
        self.assertEqual(end_of_warm_up([window(is_journal_full=False)] * 9, QUICK), (WarmUp.SETTLED, 30))


class MeasurementTest(unittest.TestCase):
    def seconds_at(self, rate):
        return next(10 * count for count in range(100) if is_measured([window(rate)] * count, 1024, VALID))

    def test_fast_load_is_measured_for_a_minute(self):
        self.assertEqual(self.seconds_at(500_000), 60)

    def test_slow_load_is_measured_for_the_size_of_the_journal(self):
        self.assertEqual(self.seconds_at(10_000), 110)

    def test_measurement_ends_after_five_minutes(self):
        self.assertEqual(self.seconds_at(100), 300)
