"""Reads pages.toml, which describes its own keys."""

import tomllib
from dataclasses import dataclass, field
from pathlib import Path


@dataclass(frozen=True)
class Rule:
    command: str
    skip: str | None = None
    skip_block: str | None = None
    before: str = ""
    after: str = ""
    until: str | None = None
    status: int = 0
    prints: str | None = None
    repeat: bool = False
    output_of: str | None = None
    varies: list[str] = field(default_factory=list)


@dataclass(frozen=True)
class PageRules:
    setup: str = "start_cluster"
    replace: dict[str, str] = field(default_factory=dict)
    rules: list[Rule] = field(default_factory=list)

    def rule_for(self, command: str) -> Rule:
        return next((rule for rule in self.rules if rule.command in command), Rule(command))


@dataclass(frozen=True)
class Rules:
    skipped_programs: dict[str, str]
    pages: dict[str, PageRules]

    @staticmethod
    def read(path: Path) -> "Rules":
        tables = tomllib.loads(path.read_text())
        skipped_programs = tables.pop("skipped_programs")
        for table in tables.values():
            table["rules"] = [Rule(**rule) for rule in table.get("rules", [])]
        return Rules(skipped_programs, {page: PageRules(**table) for page, table in tables.items()})
