"""Only valid runs reach the documentation, and a run that has not settled is marked there."""
import unittest

from . import pages, readings, tables
from .comparison.processes import RunError
from .readings import Origin, Series


def results(row, *, is_quick=False, unsettled=0):
    origin = Origin("commit", "dist", "machine", "2026-01-01", is_quick)
    ours = Series(row, "Load", "flotilla", "Flotilla", origin, [{"rate": 200, "cpu": 1, "written": 2, "unsettled": 0}])
    theirs = Series(row, "Load", "kafka", "Kafka", origin, [{"rate": 100, "cpu": 1, "written": 1, "unsettled": unsettled}])
    return {(row, "flotilla"): ours, (row, "kafka"): theirs}


class PagesTest(unittest.TestCase):
    def test_quick_runs_are_refused(self):
        pages.check_publishable(results("keyed-full"))
        with self.assertRaises(RunError):
            pages.check_publishable(results("keyed-full", is_quick=True))

    def test_short_loads_are_refused(self):
        with self.assertRaises(RunError):
            pages.check_publishable({("single", "flotilla"): results("single")["single", "flotilla"]})

    def test_loopback_is_no_headline(self):
        self.assertEqual(pages.headline(results("java-1kib")), pages.NO_COMPARISON)

    def test_unsettled_run_is_marked_on_both_pages(self):
        measured = results("keyed-full", unsettled=1)
        self.assertIn("| 200 | 100 (not settled) |", pages.headline(measured))
        self.assertIn("| 200 | 100, not settled in 1 of 1 runs", tables.render(measured))

    def test_pages_show_the_published_readings(self):
        published = readings.load([pages.PUBLISHED])
        pages.check_publishable(published)
        self.assertIn(pages.headline(published), (pages.BENCHES.parent / "README.md").read_text())
        self.assertIn(tables.render(published), (pages.BENCHES.parent / "docs/benchmarks.md").read_text())
