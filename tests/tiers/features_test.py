"""Cargo selects features for all packages of a command together. If tests add one, they compile the product again."""

import unittest

from .workspace import output_of


def builds(*options):
    """Each package with its features, as `NAME VERSION|FEATURES`."""
    tree = output_of("cargo", "tree", "--locked", "--prefix=none", "--format={p}|{f}", *options)
    return {line.removesuffix(" (*)") for line in tree.splitlines() if line}


def package_of(build):
    return build.partition("|")[0]


class FeaturesTest(unittest.TestCase):
    def test_tests_and_tools_reuse_the_build_of_the_binary(self):
        in_binary = {package_of(build) for build in builds("--edges=no-dev", "--package=flotilla")}
        built = {build for build in builds("--edges=no-dev") if package_of(build) in in_binary}
        self.assertGreater(len(built), 100)
        for options in [[], ["--workspace"], ["--workspace", "--edges=no-dev"]]:
            self.assertEqual(built - builds(*options), set(), f"`cargo tree {' '.join(options)}` has other features")
