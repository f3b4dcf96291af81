"""Runs the shell commands of README.md and docs/*.md against real nodes. pages.toml lists the exceptions."""

import argparse
import shutil
import subprocess
import sys
import tempfile
import textwrap
import time
from collections import Counter
from pathlib import Path

from page import shell_blocks
from rules import PageRules, Rules
from script import Script

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
PAGE_TIMEOUT_SECONDS = 300
FAILURE_LINES = 40


def main() -> int:
    # docs/README.md only lists the pages, and must not replace the README of the project.
    guides = [path for path in sorted(ROOT.glob("docs/*.md")) if path.stem != "README"]
    pages = {path.stem: path for path in [ROOT / "README.md", *guides]}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path)
    parser.add_argument("pages", nargs="*", help="such as README or docs/push.md; all pages by default")
    parser.add_argument("--verbose", action="store_true", help="print all commands, their output, and the reasons for skips")
    arguments = parser.parse_args()
    rules = Rules.read(HERE / "pages.toml")
    selected = [Path(name).stem for name in arguments.pages] or list(pages)
    if unknown := {*selected, *rules.pages} - pages.keys():
        parser.error(f"no such page: {', '.join(sorted(unknown))}")

    tally: Counter[str] = Counter()
    for name in selected:
        tally += check_page(pages[name], rules, arguments.binary.resolve(), verbose=arguments.verbose)
    print(f"\npages: {tally['passed']} passed, {tally['failed']} failed\ncommands of the passed pages: {describe(tally)}")
    return 0 if tally["passed"] and not tally["failed"] else 1


def check_page(page: Path, rules: Rules, binary: Path, *, verbose: bool) -> Counter[str]:
    name = str(page.relative_to(ROOT))
    started = time.monotonic()
    try:
        script = Script(list(shell_blocks(page.read_text())), rules.pages.get(page.stem, PageRules()), rules.skipped_programs)
    except ValueError as error:
        print(f"FAIL {name}: {error}")
        return Counter(failed=1)
    if not script.tally:
        return Counter()

    directory = prepare_directory(page, script)
    failure = run_isolated(directory, binary)
    if (panics := directory / "panics").exists():
        failure = f"a node has panicked: {panics.read_text(errors='replace').strip()}"
    transcript = (directory / "transcript").read_text(errors="replace")
    if failure:
        print(f"FAIL {name}: {failure}; the transcript and the logs are in {directory}")
        print(textwrap.indent("\n".join(transcript.splitlines()[-FAILURE_LINES:]), "    "))
        return Counter(failed=1)
    shutil.rmtree(directory)
    print(f"ok   {name:<30}{time.monotonic() - started:5.1f} s  {describe(script.tally)}")
    if verbose:
        skips = "".join(f"line {command.line} is skipped: {reason}\n" for command, reason in script.skipped)
        print(textwrap.indent(transcript + skips, "    "))
    return script.tally + Counter(passed=1)


def prepare_directory(page: Path, script: Script) -> Path:
    """Creates the directory that the commands see as /tmp."""
    directory = Path(tempfile.mkdtemp(prefix=f"flotilla-manual-{page.stem}-"))
    shutil.copytree(ROOT / "cluster", directory / "clone/cluster")
    shutil.copytree(ROOT / "docs", directory / "clone/docs")
    shutil.copy(page, directory / "page.md")
    for library in ("steps.sh", "fixtures.sh"):
        shutil.copy(HERE / library, directory)
    (directory / "page.sh").write_text(f". /tmp/fixtures.sh\n{script.text()}")
    return directory


def run_isolated(directory: Path, binary: Path) -> str | None:
    """Runs the script of a page, and returns the cause if it fails."""
    with (directory / "transcript").open("w") as transcript:
        try:
            subprocess.run(
                [HERE / "isolate", directory, binary],
                stdin=subprocess.DEVNULL,
                stdout=transcript,
                stderr=transcript,
                timeout=PAGE_TIMEOUT_SECONDS,
                check=True,
            )
        except subprocess.CalledProcessError as error:
            return f"exit code {error.returncode}"
        except subprocess.TimeoutExpired:
            return f"still running after {PAGE_TIMEOUT_SECONDS} s"
    return None


def describe(tally: Counter[str]) -> str:
    return (
        f"{tally['as typed']} run as typed, {tally['with replacements']} with replacements, "
        f"{tally['skipped']} skipped ({tally['parsed']} parsed), {tally['outputs']} outputs compared"
    )


if __name__ == "__main__":
    sys.exit(main())
