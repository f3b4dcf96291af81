#!/usr/bin/env python3
"""Compares the public API of the Rust libraries with that of the releases. See README.md."""

import argparse
import sys
from collections import Counter
from pathlib import Path

from listing import EXHAUSTIVE, list_api
from rustdoc import RustdocError, Workspace

LIBRARIES = ["flotilla_client", "flotilla_receiver", "flotilla_services"]
RELEASED = Path(__file__).resolve().with_name("released.txt")
# The same as in `make lint`, so that cargo has nothing to do after it.
CARGO_ARGUMENTS = ["clippy", "--locked", "--workspace", "--all-targets", "--", "-D", "warnings"]


def compare(released: list[str], current: list[str]) -> list[str]:
    """Returns the breaking changes. Lines are counted, because two types can have the same name."""
    before, now = Counter(released), Counter(current)
    removed = sorted(before - now)
    findings = [f"removed or changed: {line}" for line in removed]
    for line in sorted(now - before):
        if any(subject(line) == subject(old) for old in removed):
            findings.append(f"now: {line}")
        elif line.startswith(EXHAUSTIVE):
            findings.append(f"a new type needs #[non_exhaustive] or a private field: {line}")
    return findings


def subject(line: str) -> str:
    """The start of a line, up to its parameters or its body."""
    return line.partition("(")[0].partition(" {")[0]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--record", action="store_true", help=f"add to {RELEASED.name}; only for a release")
    parser.add_argument(
        "--cargo",
        nargs=argparse.REMAINDER,
        default=CARGO_ARGUMENTS,
        help="the cargo command that checks the libraries in the working directory; default: "
        + " ".join(CARGO_ARGUMENTS),
    )
    options = parser.parse_args()
    try:
        workspace = Workspace(options.cargo)
        workspace.require_feature("flotilla_receiver", "oidc")
        current = list_api(LIBRARIES, workspace.document)
    except RustdocError as error:
        print(f"error: {error}", file=sys.stderr)
        return 2
    return check(current, RELEASED, record=options.record)


def check(current: list[str], contract: Path, *, record: bool) -> int:
    """Returns the exit code. Only a compatible API is recorded, so the lines of earlier releases stay."""
    released = contract.read_text(encoding="utf-8").splitlines()
    if findings := compare(released, current):
        print("The Rust API breaks programs that use a release:", *findings, sep="\n  ", file=sys.stderr)
        return 1
    print(f"The Rust API has all {len(released)} released lines, and {len(current) - len(released)} more.")
    if record:
        contract.write_text("".join(f"{line}\n" for line in current), encoding="utf-8")
        print(f"recorded {len(current)} lines in {contract}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
