import unittest

from .config import read_config
from .selection import ALL, select
from .workspace import read_crates

CONFIG = read_config().check
CRATES = read_crates()


def selected(*paths):
    return select(paths, CRATES, CONFIG)


def covers(selection, test):
    return any(test.startswith(prefix) for prefix in selection.integration_tests)


class SelectionTest(unittest.TestCase):
    def test_a_page_selects_only_the_fixed_tests(self):
        selection = selected("docs/push.md")
        self.assertEqual((selection.crates, selection.stages), ([], []))
        self.assertEqual(selection.integration_tests, sorted(CONFIG.always))

    def test_a_worker_selects_its_own_areas(self):
        selection = selected("crates/workers/push/src/lib.rs")
        self.assertEqual(selection.crates, ["flotilla-push"])
        self.assertTrue(covers(selection, "queues::failures::any"))
        self.assertFalse(covers(selection, "capture::copies::any"))
        self.assertFalse(selection.needs_tools)

    def test_a_library_selects_the_areas_of_its_users(self):
        selection = selected("crates/workers/transforms/src/lib.rs")
        self.assertTrue(covers(selection, "capture::copies::any"))
        self.assertFalse(covers(selection, "queues::failures::any"))

    def test_every_crate_of_the_product_selects_integration_tests(self):
        for crate in CRATES:
            if crate.directory.startswith("crates/"):
                selection = selected(f"{crate.directory}src/lib.rs")
                self.assertNotEqual(selection.integration_tests, sorted(CONFIG.always), crate.name)

    def test_shared_files_select_all_tests(self):
        for path in ["Cargo.lock", "proto/flotilla/v1/topics.proto", "tests/it/support/mod.rs", "tests/harness/src/lib.rs"]:
            self.assertEqual(selected(path).integration_tests, [ALL], path)

    def test_a_file_of_tests_selects_its_area(self):
        self.assertTrue(covers(selected("tests/it/text/gone.rs"), "text::failover::any"))

    def test_other_languages_select_their_stages_once(self):
        selection = selected("clients/go/a.go", "clients/go/b.go", "jepsen/checker/src/lib.rs")
        self.assertEqual(selection.stages.count("test-go"), 1)
        self.assertTrue(selection.needs_tools)
