"""What Git and Cargo know about the working tree."""

import json
import subprocess
from dataclasses import dataclass
from pathlib import Path


class UnknownBaseError(Exception):
    """Git has no such commit."""


@dataclass(frozen=True)
class Crate:
    name: str
    directory: str
    """Relative to the root, with a slash at the end."""
    dependencies: frozenset[str]
    """Without those of its tests."""
    is_tool: bool
    """Whether Cargo builds it only with `--workspace`."""


def read_crates() -> list[Crate]:
    metadata = json.loads(output_of("cargo", "metadata", "--format-version=1", "--no-deps"))
    crates = []
    for package in metadata["packages"]:
        directory = Path(package["manifest_path"]).parent.relative_to(metadata["workspace_root"])
        dependencies = frozenset(entry["name"] for entry in package["dependencies"] if entry["kind"] != "dev")
        is_tool = package["id"] not in metadata["workspace_default_members"]
        crates.append(Crate(package["name"], f"{directory}/", dependencies, is_tool))
    return crates


def find_base(named: str | None) -> str:
    """The commit at which this branch has left the named one, or else its upstream or `main`."""
    for candidate in [named] if named else ["@{upstream}", "main", "HEAD"]:
        found = subprocess.run(["git", "merge-base", "HEAD", candidate], capture_output=True, text=True, check=False)
        if found.returncode == 0:
            return found.stdout.strip()
    raise UnknownBaseError(f"{named or 'HEAD'} is no commit of this clone: name one with BASE=")


def changed_paths(base: str) -> list[str]:
    """The files that differ between the commit and the working tree, including deleted and untracked ones."""
    changed = output_of("git", "diff", "--name-only", "--no-renames", "-z", base)
    untracked = output_of("git", "ls-files", "--others", "--exclude-standard", "-z")
    return sorted(set((changed + untracked).split("\0")) - {""})


def output_of(*command: str) -> str:
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout
