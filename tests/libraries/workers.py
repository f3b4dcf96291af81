"""Tests of the workers of all languages."""

import itertools
import json
import signal

from .fixture import FOREVER_MS, LEASE_MS, Fixture, expect_equal


def result_of_the_handler_settles_the_job(test: Fixture) -> None:
    test.create_queue(*({"id": action, "do": action} for action in ("accept", "fail", "reject", "retry", "defer")))
    test.work(2)
    test.wait_for(3, "done")
    test.wait_until_empty()
    expect_equal(test.attempts(), {"accept": [1], "fail": [1, 2, 3], "reject": [1], "retry": [1, 2], "defer": [1, 1, 1, 1]})
    first, second = (event["at_ms"] for event in test.events("start") if event["id"] == "retry")
    assert second - first >= 1000
    dead_letters = test.dead_letters()
    expect_equal(set(dead_letters), {"fail", "reject"})
    assert "boom" in dead_letters["fail"] and "bad job" in dead_letters["reject"], dead_letters


def jobs_of_three_leases_run_once_even_if_they_block(test: Fixture) -> None:
    test.create_queue({"id": "waits", "ms": 3 * LEASE_MS}, {"id": "blocks", "ms": 3 * LEASE_MS, "do": "block"})
    test.work(4)
    test.wait_for(2, "start")
    test.add({"id": "arrives meanwhile"})
    test.wait_for(3, "done")
    test.wait_until_empty()
    expect_equal(test.attempts(), {"waits": [1], "blocks": [1], "arrives meanwhile": [1]})


def only_free_slots_get_leases(test: Fixture) -> None:
    test.create_queue(*({"id": str(index), "ms": 100 * index if index < 6 else FOREVER_MS} for index in range(12)))
    test.work(3)
    test.wait_for(9, "start")
    test.wait_until("only the running jobs are leased", lambda: len(test.leases()["leases"]) == 3)
    expect_equal(max(itertools.accumulate(1 if event["event"] == "start" else -1 for event in test.events("start", "done"))), 3)


def hung_handler_times_out_and_frees_its_slot(test: Fixture) -> None:
    test.create_queue({"id": "hangs", "do": "hang"}, {"id": "good"}, attempts=2)
    test.work(timeout_ms=1000)
    test.wait_until("the job is a dead letter", test.dead_letters)
    test.wait_for(1, "done")
    test.stop()
    expect_equal(test.attempts(), {"hangs": [1, 2], "good": [1]})
    assert "timed out" in test.dead_letters()["hangs"]


def stop_finishes_jobs_or_gives_them_back(test: Fixture) -> None:
    test.create_queue({"id": "short", "ms": LEASE_MS + 500}, {"id": "long", "ms": FOREVER_MS}, {"id": "waiting"})
    test.work(2, grace_ms=2 * LEASE_MS)
    test.wait_for(2, "start")
    test.stop()
    expect_equal(test.attempts(), {"short": [1], "long": [1]})
    expect_equal(test.leases()["leases"], [])
    expect_equal({json.loads(job["value"])["id"]: job["attempt"] for job in test.receive()}, {"long": 1, "waiting": 1})


def job_that_arrives_during_a_stop_keeps_its_attempts(test: Fixture) -> None:
    test.create_queue()
    worker = test.work(grace_ms=0)
    test.wait_until("the worker waits", lambda: test.leases()["workers"])
    worker.terminate()
    test.add({"id": "late", "ms": FOREVER_MS})
    test.wait_until("the worker has stopped", lambda: worker.poll() == 0)
    expect_equal([job["attempt"] for job in test.receive()], [1])


def handler_learns_of_a_lost_lease(test: Fixture) -> None:
    test.create_queue({"id": "long", "ms": FOREVER_MS})
    worker = test.work()
    test.wait_for(1, "start")
    worker.send_signal(signal.SIGSTOP)
    expect_equal([job["attempt"] for job in test.receive()], [2])
    worker.send_signal(signal.SIGCONT)
    test.wait_for(1, "cancelled")


def last_attempt_after_an_expired_lease_runs_alone(test: Fixture) -> None:
    test.create_queue({"id": "retried", "ms": 500}, {"id": "slow", "ms": 3 * LEASE_MS}, attempts=2)
    path = f"/v1/subscriptions/{test.name}"
    (held,) = test.team.request("POST", f"{path}/receive").json()["messages"]
    test.work(4)
    renewal = {"renew": [held["receipt"]]}
    test.wait_until("the worker is busy", lambda: test.team.request("POST", f"{path}/settle", renewal).json() and test.events("start"))
    test.wait_for(2, "start")
    test.add({"id": "next"})
    test.wait_for(3, "done")
    order = [f"{event['event']} {event['id']}" for event in test.events("start", "done")]
    expect_equal(order, ["start slow", "done slow", "start retried", "done retried", "start next", "done next"])


def permanent_errors_end_the_worker(test: Fixture) -> None:
    wrong_key = test.deployment.directory / f"{test.name}.key"
    wrong_key.write_text(test.team.run("key", "generate"))
    test.expect_error("UNKNOWN_SUBSCRIPTION", "work", test.name, 1, 1000, 1000)
    test.expect_error("PERMISSION_DENIED", "work", "other.queue", 1, 1000, 1000)
    test.expect_error("UNAUTHENTICATED", "work", test.name, 1, 1000, 1000, FLOTILLA_TOKEN_FILE=str(wrong_key))


TESTS = [
    jobs_of_three_leases_run_once_even_if_they_block,
    result_of_the_handler_settles_the_job,
    last_attempt_after_an_expired_lease_runs_alone,
    only_free_slots_get_leases,
    hung_handler_times_out_and_frees_its_slot,
    stop_finishes_jobs_or_gives_them_back,
    job_that_arrives_during_a_stop_keeps_its_attempts,
    handler_learns_of_a_lost_lease,
    permanent_errors_end_the_worker,
]
