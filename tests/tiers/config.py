"""The content of tiers.toml."""

import tomllib
from dataclasses import dataclass
from pathlib import Path


@dataclass(frozen=True)
class CheckConfig:
    limit_minutes: int
    always: list[str]
    """Prefixes of the integration tests that run after any change."""
    everything: list[str]
    """Prefixes of the paths that affect all tests of Rust."""
    embedded: dict[str, str]
    """Prefixes of paths outside of the crate that reads them, each with that crate."""
    tests_by_crate: dict[str, list[str]]
    tests_by_path: dict[str, list[str]]
    stages_by_path: dict[str, list[str]]


@dataclass(frozen=True)
class GateConfig:
    limit_minutes: int
    static: list[str]
    build: list[str]
    tests: list[str]
    background: list[str]


@dataclass(frozen=True)
class NightlyConfig:
    part_limit_minutes: int
    parts: dict[str, list[str]]


@dataclass(frozen=True)
class Config:
    check: CheckConfig
    gate: GateConfig
    nightly: NightlyConfig
    outside: dict[str, str]
    """The targets that no tier names, each with the reason."""


def read_config() -> Config:
    tables = tomllib.loads(Path(__file__).with_name("tiers.toml").read_text(encoding="utf-8"))
    return Config(
        check=CheckConfig(**tables["check"]),
        gate=GateConfig(**tables["gate"]),
        nightly=NightlyConfig(**tables["nightly"]),
        outside=tables["outside"],
    )
