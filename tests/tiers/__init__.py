"""The three tiers of checks: `make check`, `.ci/run` and `make nightly`. tiers.toml lists their stages."""
