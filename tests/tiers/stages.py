"""Runs targets of make one after the other, each with a time limit, and reports all that fail."""

import os
import shlex
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from threading import Event
from typing import TextIO

# A node appends its panics to the file that this variable names.
PANIC_FILE_VARIABLE = "TEST_PANIC_FILE"
# Time for a stage to clean up after SIGTERM.
GRACE_SECONDS = 30.0
POLL_SECONDS = 0.5


@dataclass(frozen=True)
class StageResult:
    stage: str
    seconds: float
    failure: str | None


@dataclass
class StageRunner:
    """A stage is a target with its variables, such as `test-console CONSOLE_TESTS=all`."""

    limit_seconds: float
    """For all stages together."""
    make: Sequence[str] = ("make",)
    output: TextIO = sys.stdout
    results: list[StageResult] = field(default_factory=list)
    _begin: float = field(default_factory=time.monotonic)
    _canceled: Event = field(default_factory=Event)

    def run_all(self, stages: Sequence[str]) -> None:
        for stage in stages:
            self._run(stage)

    def run_after(self, prerequisites: Sequence[str], stages: Sequence[str]) -> None:
        """Runs the stages only if each of the prerequisites passes."""
        if self.prepare(prerequisites):
            self.run_all(stages)
        else:
            self.results += [StageResult(stage, 0, "not run, because a prerequisite has failed") for stage in stages]

    def prepare(self, prerequisites: Sequence[str]) -> bool:
        return all(self._run(stage).failure is None for stage in prerequisites)

    def cancel(self) -> None:
        """Ends the running stage. Any thread may call this."""
        self._canceled.set()

    def _run(self, stage: str) -> StageResult:
        print(f"=== {stage}", file=self.output, flush=True)
        begin = time.monotonic()
        with tempfile.TemporaryDirectory(prefix="flotilla-stage-") as directory:
            panic_file = Path(directory, "panics")
            failure = self._interruption() or self._execute(stage, panic_file)
            if panic_file.exists():
                failure = f"a node has panicked: {panic_file.read_text(errors='replace').strip()}"
        result = StageResult(stage, time.monotonic() - begin, failure)
        if failure is not None:
            print(f"=== {stage}: FAILED: {failure}", file=self.output, flush=True)
        self.results.append(result)
        return result

    def _execute(self, stage: str, panic_file: Path) -> str | None:
        process = subprocess.Popen(
            [*self.make, *shlex.split(stage)],
            env={**os.environ, PANIC_FILE_VARIABLE: str(panic_file)},
            stdin=subprocess.DEVNULL,
            stdout=self.output,
            stderr=subprocess.STDOUT,
            # Not a new session: Linux would give that its own share of the processors, even with idle priority.
            process_group=0,
        )
        try:
            while (interruption := self._interruption()) is None:
                with suppress(subprocess.TimeoutExpired):
                    code = process.wait(POLL_SECONDS)
                    return None if code == 0 else f"exit code {code}"
            return interruption
        finally:
            end_process_group(process)

    def _interruption(self) -> str | None:
        if self._canceled.is_set():
            return "canceled"
        if time.monotonic() - self._begin > self.limit_seconds:
            return f"the time limit of {self.limit_seconds / 60:.0f} minutes is exceeded"
        return None


def end_process_group(process: subprocess.Popen[bytes]) -> None:
    """Ends the process and all that it has left running."""
    deadline = time.monotonic() + GRACE_SECONDS
    with suppress(ProcessLookupError):
        if process.poll() is None:
            os.killpg(process.pid, signal.SIGTERM)
            # make ends at once, while its children still clean up.
            while time.monotonic() < deadline:
                time.sleep(0.05)
                process.poll()
                os.killpg(process.pid, 0)
        os.killpg(process.pid, signal.SIGKILL)
    process.wait()


def report(results: Sequence[StageResult], seconds: float) -> bool:
    """Prints the time and the outcome of each stage. Returns whether all have passed."""
    failed = [result for result in results if result.failure is not None]
    print(f"\n=== {'FAILED' if failed else 'passed'} in {seconds:.0f} s")
    for result in results:
        outcome = "ok" if result.failure is None else f"FAILED: {result.failure}"
        print(f"{result.seconds:6.0f} s  {shorten(result.stage)}: {outcome}")
    print(f"stages: {len(results) - len(failed)} passed, {len(failed)} failed", flush=True)
    return not failed


def shorten(stage: str) -> str:
    return stage if len(stage) <= 70 else f"{stage[:67]}..."
