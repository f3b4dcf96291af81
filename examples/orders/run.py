"""Follows docs/build-an-application.md in each language, as a reader would: runs the program, and then its tests.

The files and commands come from the pages. Only the lock files come from this directory. npm installs the library of
the last commit.
"""

import argparse
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from itertools import islice
from pathlib import Path
from urllib.request import urlopen

from tests.deployment import panics_in

HERE = Path(__file__).resolve().parent
GUIDE = HERE.parents[1] / "docs/build-an-application.md"
LANGUAGES = ["python", "typescript", "go", "java"]
LOCK_FILES = ["package-lock.json", "go.sum"]
PORT = int(os.getenv("FLOTILLA_PORT", "20000"))
# It includes the first compilation of the Go program.
TIMEOUT_SECONDS = 300

# A link to a file of the example, followed by its content.
LISTING = re.compile(r"^(?P<head>\[`(?P<name>[^`]+)`\]\(\S+\)\n\n```\w+\n)(?P<code>.*?)^```$", re.MULTILINE | re.DOTALL)
FENCE = re.compile(r"^```(\w+)\n(.*?)^```$", re.MULTILINE | re.DOTALL)
# Maven prints colour codes even into a pipe.
SPACES_AND_COLOURS = re.compile(r"\s|\x1b\[\d*m")


class ExampleError(Exception):
    """The example does not do what its page says."""


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("languages", nargs="*", help=f"any of {', '.join(LANGUAGES)}; all by default")
    parser.add_argument("--write-pages", action="store_true", help="only copy the programs into their pages")
    arguments = parser.parse_args()
    languages = arguments.languages or LANGUAGES
    if unknown := set(languages) - set(LANGUAGES):
        parser.error(f"no such language: {', '.join(sorted(unknown))}")
    if arguments.write_pages:
        for language in languages:
            page_of(language).write_text(current_page(language))
        return 0
    binary = shutil.which(os.getenv("FLOTILLA_BIN", "flotilla"))
    if binary is None:
        parser.error("cannot find flotilla: set FLOTILLA_BIN")

    # In a background job, the programs would inherit that Ctrl-C is ignored.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    failed = 0
    for language in languages:
        started = time.monotonic()
        with tempfile.TemporaryDirectory(prefix="flotilla-orders-") as directory:
            reader = Reader(Path(directory), Path(binary).resolve())
            try:
                reader.follow_pages(language)
                print(f"ok   {language:<12}{time.monotonic() - started:3.0f} s", flush=True)
            except (ExampleError, subprocess.SubprocessError) as error:
                print(f"FAIL {language}: {error}\n{reader.log.read_text(errors='replace')}", flush=True)
                failed += 1
    print(f"{len(languages) - failed} passed, {failed} failed")
    return 1 if failed else 0


class Reader:
    """Runs commands in a directory of its own, with other ports than those of the pages."""

    def __init__(self, directory: Path, binary: Path) -> None:
        self.directory = directory
        self.log = directory / "log"
        self.log.touch()
        (directory / "bin").mkdir()
        (directory / "bin/flotilla").symlink_to(binary)
        self.environment = os.environ | {
            "PATH": f"{directory}/bin:{os.environ['PATH']}",
            "CLONE": str(HERE.parents[1]),
            "FLOTILLA_BIN": str(binary),
            "FLOTILLA_BOOTSTRAP": f"127.0.0.1:{PORT}",
            "FLOTILLA_URL": f"http://127.0.0.1:{PORT + 2}",
            "KAFKA_BOOTSTRAP": f"127.0.0.1:{PORT + 4}",
            "WEBHOOK_PORT": str(PORT + 5),
            "MAVEN_OPTS": "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC",  # faster for short runs
        }

    def follow_pages(self, language: str) -> None:
        project = self.save_files(language)
        install, start, test = blocks(page_of(language), "sh")
        self.run(install, project)
        dev = f"exec flotilla dev --data-dir /tmp/flotilla --base-port {PORT} --set listen.kafka={PORT + 4} --set listen.connect=off"
        with self.background(dev, self.directory) as lines:
            if not next(lines, "").startswith("ready:"):
                raise ExampleError("the cluster has not started")
            self.run(blocks(GUIDE, "sh")[0], self.directory)
            if (self.directory / "topics.yaml").read_text() != (HERE / "topics.yaml").read_text():
                raise ExampleError(f"topics.yaml differs from its copy in {GUIDE.name}")
            self.check_program(start, project)
        if panics := [panic for node in (1, 2, 3) for panic in panics_in(self.directory / f"data/node-{node}.log")]:
            raise ExampleError(f"a node has panicked: {panics[0]}")
        self.run(test, project)

    def save_files(self, language: str) -> Path:
        page = page_of(language).read_text()
        if page != current_page(language):
            raise ExampleError("the page differs from the program: run `python3 -m examples.orders.run --write-pages`")
        project = self.directory / language
        for listing in LISTING.finditer(page):
            path = project / listing["name"]
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(listing["code"])
        for name in LOCK_FILES:
            if (HERE / language / name).exists():
                shutil.copy(HERE / language / name, project)
        return project

    def check_program(self, command: str, project: Path) -> None:
        expected = blocks(GUIDE, "text")[-1].splitlines()
        with self.background(command, project) as lines:
            printed = list(islice(lines, len(expected)))
        if normalize(printed) != normalize(expected):
            raise ExampleError(f"the program has printed {printed}")
        with urlopen(f"{self.environment['FLOTILLA_URL']}/v1/groups/dashboard") as response:
            if json.load(response)["members"]:
                raise ExampleError("the program has not left its group after Ctrl-C")

    def run(self, script: str, directory: Path) -> None:
        with self.log.open("a") as log:
            subprocess.run(self.shell(script), cwd=directory, env=self.environment, stdout=log, stderr=log, check=True)

    @contextmanager
    def background(self, script: str, directory: Path) -> Iterator[Iterator[str]]:
        """Yields the lines of a command that runs until Ctrl-C, and then stops it in that way."""
        with self.log.open("a") as log:
            process = subprocess.Popen(
                self.shell(script), cwd=directory, env=self.environment, stdout=subprocess.PIPE, stderr=log, text=True, start_new_session=True
            )

        def send(number: signal.Signals) -> None:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, number)

        deadline = threading.Timer(TIMEOUT_SECONDS, send, [signal.SIGKILL])
        deadline.start()
        try:
            yield iter(process.stdout or [])
        finally:
            send(signal.SIGINT)
            process.communicate()
            deadline.cancel()

    def shell(self, script: str) -> list[str]:
        return ["bash", "-ec", script.replace("/tmp/flotilla", f"{self.directory}/data")]


def page_of(language: str) -> Path:
    return GUIDE.with_suffix("") / f"{language}.md"


def current_page(language: str) -> str:
    """The page of a language, with the present content of the files that it lists."""

    def update(listing: re.Match[str]) -> str:
        return f"{listing['head']}{(HERE / language / listing['name']).read_text()}```"

    return LISTING.sub(update, page_of(language).read_text())


def blocks(page: Path, kind: str) -> list[str]:
    return [code for language, code in FENCE.findall(page.read_text()) if language == kind]


def normalize(lines: list[str]) -> list[str]:
    return sorted(SPACES_AND_COLOURS.sub("", line) for line in lines)


if __name__ == "__main__":
    sys.exit(main())
