import tempfile
import unittest
from pathlib import Path

from .stages import StageRunner


class StageRunnerTest(unittest.TestCase):
    def runner(self, limit_seconds=60):
        """Its stages are commands of the shell, in quotes."""
        output = self.enterContext(tempfile.TemporaryFile("w+"))
        return StageRunner(limit_seconds, make=("sh", "-c"), output=output)

    def failures(self, runner):
        return [result.failure for result in runner.results]

    def test_stages_after_a_failure_still_run(self):
        runner = self.runner()
        runner.run_all(["'exit 3'", "true", "false"])
        self.assertEqual(self.failures(runner), ["exit code 3", None, "exit code 1"])

    def test_stages_without_their_prerequisite_count_as_failed(self):
        runner = self.runner()
        runner.run_after(["false", "true"], ["true"])
        self.assertEqual(self.failures(runner), ["exit code 1", "not run, because a prerequisite has failed"])

    def test_a_panic_fails_a_stage_that_exits_with_0(self):
        runner = self.runner()
        runner.run_all(["""'echo "at a.rs:1" >>"$TEST_PANIC_FILE"'""", "true"])
        self.assertEqual(self.failures(runner), ["a node has panicked: at a.rs:1", None])

    def test_the_time_limit_ends_a_stage_and_fails_the_later_ones(self):
        marker = Path(self.enterContext(tempfile.TemporaryDirectory()), "ran")
        runner = self.runner(limit_seconds=0.1)
        runner.run_all(["'exec tail -f /dev/null'", f"'touch {marker}'"])
        self.assertEqual(["time limit" in failure for failure in self.failures(runner)], [True, True])
        self.assertFalse(marker.exists())
