"""The soak fails on slopes and lost records, and passes otherwise."""

import unittest
from xml.etree import ElementTree

from tests.deployment import DeploymentError

from .ledger import Ledger
from .plot import plot
from .step import plan_steps
from .verdict import Figure, Sample, compare

STEPS = plan_steps(1800)


def year(values_at, figure=Figure.MEMORY):
    return [Sample(step.month, step.day, {other: [100] * 3 for other in Figure} | {figure: values_at(step)}) for step in STEPS]


def failures(samples):
    return [(comparison.figure, comparison.scope) for comparison in compare(samples) if not comparison.passes]


class VerdictTest(unittest.TestCase):
    def test_growth_before_month_3_passes(self):
        self.assertEqual(failures(year(lambda step: [min(step.month, 3)] * 3)), [])

    def test_each_figure_may_grow_by_15_percent(self):
        for figure in Figure:
            self.assertEqual(failures(year(lambda step: [115 if step.month == 12 else 100] * 3, figure)), [])
            grown = year(lambda step: [116 if step.month == 12 else 100] * 3, figure)
            self.assertEqual(failures(grown), [(figure, "node 1"), (figure, "all nodes")])

    def test_restarted_nodes_do_not_hide_a_leak(self):
        self.assertEqual(failures(year(lambda step: [100 + 2 * step.month, 100, 100])), [(Figure.MEMORY, "node 1")])

    def test_growth_of_restarted_nodes_fails(self):
        self.assertEqual(failures(year(lambda step: [100, 100 + 9 * step.month, 100])), [(Figure.MEMORY, "all nodes")])

    def test_one_outlier_neither_causes_nor_hides_a_failure(self):
        self.assertFalse(failures(year(lambda step: [900 if step == STEPS[-1] else 100] * 3)))
        self.assertTrue(failures(year(lambda step: [900 if step.month == 3 and step.ends_month else step.month] * 3)))

    def test_missing_measurements_fail(self):
        self.assertTrue(failures([sample for sample in year(lambda _: [100] * 3) if sample.month < 12]))
        self.assertTrue(failures(year(lambda _: [0] * 3)))

    def test_plot_has_a_line_for_each_figure_and_node(self):
        image = ElementTree.fromstring(plot(year(lambda step: [step.month] * 3)))
        self.assertEqual(len(image.findall(".//{*}polyline")), 3 * len(Figure))

    def test_year_of_any_length_has_a_kill_and_a_check_in_each_month(self):
        for steps in map(plan_steps, (300, 600, 1800, 10_000)):
            self.assertAlmostEqual(steps[-1].day, 365)
            self.assertEqual({step.month for step in steps if step.has_kill}, set(range(1, 13)))
            self.assertEqual([step.month for step in steps if step.ends_month], list(range(1, 13)))


class LedgerTest(unittest.TestCase):
    def verify(self, today, stored):
        ledger = Ledger("orders", retention_days=35)
        ledger.add(0, 0, 0, [b"a"])
        ledger.add(20, 0, 2, [b"b", b"c"])
        ledger.verify(today, lambda *_: stored.items())

    def test_repeated_and_expired_records_pass(self):
        self.verify(30, {0: b"a", 1: b"a", 2: b"b", 3: b"c"})
        self.verify(40, {2: b"b", 3: b"c"})

    def test_lost_and_changed_records_fail(self):
        for stored in {2: b"b", 3: b"c"}, {0: b"a", 2: b"b"}, {0: b"a", 2: b"c", 3: b"b"}:
            with self.assertRaises(DeploymentError):
                self.verify(30, stored)
