"""Ages a cluster by a year, and fails if what it uses grows: python3 -m tests.soak --help. docs/internals/testing.md has the method.

A year (year.py) consists of equal steps. Each advances the clock (clock.py), does the same work with new names (workloads.py),
and takes a sample (sampling.py). verdict.py compares the samples, and plot.py draws them.
"""
