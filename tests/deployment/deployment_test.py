"""Tests that the harness notices what it promises to notice. Needs root, and the program flotilla in FLOTILLA_BIN."""

import dataclasses
import json
import os
import signal
import subprocess
import sys
import unittest
from pathlib import Path

from . import (
    REFERENCE,
    Deployment,
    DeploymentError,
    NodeError,
    Options,
    refusals,
    running,
    wait_until,
)
from .network import measure_round_trip_ms

BINARY = Path(os.environ["FLOTILLA_BIN"])
MIB = 1 << 20

ABANDONED_DEPLOYMENT = """
import json, pathlib, sys
from tests.deployment import Options, running

with running(pathlib.Path(sys.argv[1]), Options(zones=True, memory_bytes=1 << 29)) as deployment:
    node = deployment.nodes[0]
    node.pause()
    grandchild = deployment.clients.run(["sh", "-c", "sleep 600 >/dev/null 2>&1 & echo $!"])
    paths = [str(path) for path in (deployment.directory, node.process.cgroup) if path]
    print(json.dumps({"pids": [node.process.pid, int(grandchild)], "paths": paths}), flush=True)
    sys.stdin.read()
"""


def is_alive(pid: int) -> bool:
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] != "Z"
    except (FileNotFoundError, ProcessLookupError):
        return False


class DeploymentTest(unittest.TestCase):
    def test_panic_in_either_log_format_fails_the_run(self) -> None:
        reports = ["thread 'main' panicked at src/a.rs:1:2:\nno way", '{"message":"a thread panicked at the location","reason":"no way"}']
        for report in reports:
            with self.assertRaisesRegex(NodeError, "(?s)node 1 panicked.*no way"), Deployment(BINARY, Options()) as deployment:
                deployment.nodes[0].log.write_text(report)

    def test_unasked_exit_fails_the_run_even_after_a_restart(self) -> None:
        with self.assertRaisesRegex(NodeError, "node 1 exited unasked with -9"), running(BINARY, Options()) as deployment:
            node = deployment.nodes[0]
            node.process.kill()
            node.kill()
            node.start()

    def test_invalid_setting_fails_the_start_with_the_log(self) -> None:
        with self.assertRaisesRegex(NodeError, "no.such"), running(BINARY, Options(settings={"no.such": 1})):
            pass

    def test_requested_faults_pass_and_usage_adds_up(self) -> None:
        with running(BINARY, Options()) as deployment:
            node = deployment.nodes[0]
            deployment.team.run("topic", "create", "orders")
            before = node.usage()
            self.assertGreater(before.bytes_written, 0)
            node.pause()
            node.stop()
            self.assertGreaterEqual(node.usage().cpu_seconds, before.cpu_seconds)
            deployment.add_node()
            deployment.start()
            self.assertIn("orders", deployment.team.run("topic", "list"))

    def test_open_cluster_fails_the_verification(self) -> None:
        with running(BINARY, Options()) as deployment:
            node = deployment.nodes[0]
            with self.assertRaisesRegex(DeploymentError, "answers without TLS"):
                refusals.verify_plaintext_is_refused(deployment.admin, node)
            with self.assertRaisesRegex(DeploymentError, "without a key"):
                refusals.verify_anonymous_is_refused(deployment.admin, node)
            with self.assertRaisesRegex(DeploymentError, "should fail"):
                refusals.verify_team_is_confined(deployment.team)

    def test_round_trip_changes_and_the_machine_gets_no_device(self) -> None:
        devices = Path("/proc/thread-self/net/dev")
        with Deployment(BINARY, dataclasses.replace(REFERENCE, nodes=2)) as deployment:
            deployment.set_round_trip(40)
            self.assertGreaterEqual(measure_round_trip_ms(deployment.nodes[1].host, deployment.clients), 40)
            self.assertNotIn("zone:", devices.read_text())
            with deployment.clients.entered():
                self.assertIn("zone:", devices.read_text())

    def test_reference_is_prepared_and_shares_its_files_with_a_cluster_beside_it(self) -> None:
        options = dataclasses.replace(REFERENCE, nodes=1)
        with running(BINARY, options) as first, Deployment(BINARY, options, beside=first) as second:
            self.assertIsNotNone(first.prepared)
            second.start()
            first.team.run("topic", "create", "shop.orders")
            self.assertNotIn("shop.orders", second.admin.run("topic", "list"))
            self.assertEqual(first.admin.request("GET", "/metrics").status, 200)

    def test_program_beyond_its_memory_limit_is_killed(self) -> None:
        with Deployment(BINARY, Options()) as deployment:
            command = [sys.executable, "-c", f"b'x' * {128 * MIB}"]
            process = deployment.clients.start(command, deployment.directory / "greedy.log", memory_bytes=32 * MIB)
            if not process.cgroup:
                self.skipTest("no cgroup can be created")
            self.assertEqual(process.wait(), -signal.SIGKILL)

    def test_killed_harness_leaves_nothing_behind(self) -> None:
        command = [sys.executable, "-B", "-c", ABANDONED_DEPLOYMENT, BINARY]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as harness:
            created = json.loads(harness.stdout.readline())
            self.assertTrue(all(map(is_alive, created["pids"])))
            harness.kill()
        wait_until("the processes have ended", lambda: not any(map(is_alive, created["pids"])))
        wait_until("the directory and the cgroup are removed", lambda: not any(map(os.path.exists, created["paths"])))
