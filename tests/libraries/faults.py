"""Tests that disturb the nodes, and therefore run all languages at once."""

from .fixture import Fixture, expect_equal

LEASE_MS = 4000


def jobs_run_once_while_a_node_hangs_and_crashes(tests: list[Fixture]) -> None:
    deployment = tests[0].deployment
    for test in tests:
        test.create_queue({"id": "short", "ms": LEASE_MS}, {"id": "long", "ms": 3 * LEASE_MS}, lease_ms=LEASE_MS)
    for test in tests:
        test.work(2)
    for test in tests:
        test.wait_for(2, "start")
    # All workers use the first node. After the short job, each has a free slot for a job whose lease expires.
    deployment.nodes[0].pause()
    for test in tests:
        test.wait_for(2, "done")
    deployment.nodes[0].kill()
    for test in tests:
        test.add({"id": "later"})
    for test in tests:
        test.wait_for(3, "done")
        test.wait_until_empty()
        expect_equal(test.attempts(), {"short": [1], "long": [1], "later": [1]})
