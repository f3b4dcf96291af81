"""Compares tiers.toml with the repository, so that no check drops out unnoticed."""

import re
import unittest
from pathlib import Path

from .config import read_config
from .workspace import read_crates

CONFIG = read_config()
MAKEFILE = Path("Makefile").read_text()
TARGETS = set(re.findall(r"^([a-z0-9-]+):", MAKEFILE, re.MULTILINE))


def targets_of(stages):
    return {stage.split()[0] for stage in stages}


def in_gate_or_nightly():
    gate = CONFIG.gate
    nightly = [stage for stages in CONFIG.nightly.parts.values() for stage in stages]
    return targets_of(gate.static + gate.build + gate.tests + gate.background + nightly)


class ConfigTest(unittest.TestCase):
    def test_every_check_is_in_a_tier_or_has_a_reason(self):
        checks = MAKEFILE[MAKEFILE.index("##@ Demos and examples") : MAKEFILE.index("##@ Benchmarks")]
        documented = set(re.findall(r"^([a-z0-9-]+):.*## ", checks, re.MULTILINE))
        self.assertEqual(documented - in_gate_or_nightly(), set(CONFIG.outside))

    def test_every_stage_is_a_target(self):
        of_check = targets_of(stage for stages in CONFIG.check.stages_by_path.values() for stage in stages)
        self.assertEqual((in_gate_or_nightly() | of_check) - TARGETS, set())

    def test_every_crate_and_path_exists(self):
        check = CONFIG.check
        names = {crate.name for crate in read_crates()}
        self.assertEqual({*check.tests_by_crate, *check.embedded.values()} - names, set())
        paths = [*check.everything, *check.embedded, *check.tests_by_path, *check.stages_by_path]
        self.assertEqual([path for path in paths if not Path(path).exists()], [])

    def test_every_prefix_names_a_module_or_a_test(self):
        rows = [CONFIG.check.always, *CONFIG.check.tests_by_crate.values(), *CONFIG.check.tests_by_path.values()]
        prefixes = [prefix for row in rows for prefix in row]
        for prefix in filter(None, prefixes):
            *modules, function = prefix.split("::")
            module = Path("tests/it", *modules)
            file = module / "mod.rs" if module.is_dir() else module.with_suffix(".rs")
            self.assertIn(f"fn {function}" if function else "", file.read_text(), prefix)
