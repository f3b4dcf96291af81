"""Decides which tests and stages a change affects."""

from collections.abc import Sequence
from dataclasses import dataclass

from .config import CheckConfig
from .workspace import Crate

INTEGRATION_CRATE = "flotilla-tests"
INTEGRATION_DIRECTORY = "tests/it/"
# The prefix of the names of all tests.
ALL = ""


@dataclass(frozen=True)
class Selection:
    crates: list[str]
    """The changed crates. Their own tests run, and those of all crates that use them."""
    integration_tests: list[str]
    """Prefixes of their names."""
    needs_tools: bool
    stages: list[str]

    def filter(self) -> str:
        """The tests of Rust, in the language of nextest."""
        crates = " | ".join(["package(=flotilla-tidy)", *(f"rdeps(={name})" for name in self.crates)])
        prefixes = "|".join(self.integration_tests)
        return f"(({crates}) - binary(=integration)) | (binary(=integration) & test(/^({prefixes})/))"


def select(paths: Sequence[str], crates: Sequence[Crate], config: CheckConfig) -> Selection:
    changed = {crate for path in paths for crate in crates_of(path, crates, config)}
    tests = set(config.always)
    for crate in changed:
        tests |= tests_of_crate(crate, crates, config)
    for path in paths:
        tests |= tests_of_file(path)
    tests.update(look_up(paths, config.tests_by_path))
    stages = look_up(paths, config.stages_by_path)
    return Selection(
        crates=sorted(crate.name for crate in changed),
        integration_tests=[ALL] if ALL in tests else sorted(tests),
        needs_tools=any(crate.is_tool for crate in changed),
        stages=list(dict.fromkeys(stages)),
    )


def look_up(paths: Sequence[str], table: dict[str, list[str]]) -> list[str]:
    """The entries of the rows whose key is a prefix of one of the paths."""
    rows = [row for prefix, row in table.items() if any(path.startswith(prefix) for path in paths)]
    return [entry for row in rows for entry in row]


def crates_of(path: str, crates: Sequence[Crate], config: CheckConfig) -> list[Crate]:
    if path.startswith(tuple(config.everything)):
        return list(crates)
    embedding = [name for prefix, name in config.embedded.items() if path.startswith(prefix)]
    # The directory of the integration tests also has everything else below tests/.
    owners = [crate.name for crate in crates if crate.name != INTEGRATION_CRATE and path.startswith(crate.directory)]
    return [crate for crate in crates if crate.name in embedding + owners]


def tests_of_crate(crate: Crate, crates: Sequence[Crate], config: CheckConfig) -> set[str]:
    """A crate without a row in the table has the tests of the crates that use it."""
    if crate.name in config.tests_by_crate:
        return set(config.tests_by_crate[crate.name])
    users = [other for other in crates if crate.name in other.dependencies]
    return {prefix for user in users for prefix in tests_of_crate(user, crates, config)}


def tests_of_file(path: str) -> set[str]:
    """The tests of an area share code, so a file of integration tests selects its whole area."""
    if not path.startswith(INTEGRATION_DIRECTORY):
        return set()
    area, is_directory, _ = path.removeprefix(INTEGRATION_DIRECTORY).partition("/")
    if area == "support" or not is_directory:
        return {ALL}
    return {f"{area}::"}
