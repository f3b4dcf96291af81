"""Runs docs/production.md with the Debian package, on machines that are namespaces. Needs root, curl, kcat and Debian's Prometheus."""

import json
import os
import re
import shlex
import unittest
from pathlib import Path

from tests.deployment import CommandError, Deployment, Options, panics_in, wait_until
from tests.deployment.network import SUBNET
from tests.manual.page import shell_blocks

BINARY = Path(os.environ["FLOTILLA_BIN"]).resolve()
HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
TIMEOUT_SECONDS = 600
# The page tells its reader to repeat this command while the nodes start.
REPEATED = "flotilla doctor"
# An ellipsis, or a time.
VARYING = r"\.\.\.|\d{4}-\d\d-\d\dT[\d:]+Z"


def matches(shown: str, printed: str) -> bool:
    pattern = ".*".join(re.escape("".join(part.split())) for part in re.split(VARYING, shown))
    return re.fullmatch(pattern, "".join(printed.split())) is not None


class PageTest(unittest.TestCase):
    def setUp(self) -> None:
        # Only its hosts are used. That of the clients is the administrator's machine.
        deployment = self.enterContext(Deployment(BINARY, Options(nodes=4, zones=True)))
        self.admin = deployment.clients
        self.machines = deployment.directory
        programs = self.machines / "bin"
        programs.mkdir()
        for name in ("ssh", "scp", "sudo", "apt", "systemctl"):
            (programs / name).symlink_to(HERE / "machine")
        self.environment = {"PATH": f"{programs}:/usr/sbin:/usr/bin:/sbin:/bin", "MACHINES": str(self.machines)}
        for host in [self.admin, *(node.host for node in deployment.nodes)]:
            host.popen([HERE / "machine", host.address], environment=self.environment)
            wait_until(f"{host.address} has booted", (self.machines / host.address / "pid").exists)
        self.home = self.machines / self.admin.address / "home"
        (self.home / ".variables").touch()
        self.admin.run([ROOT / "cluster/package/build", BINARY, self.home], timeout=TIMEOUT_SECONDS)
        self.shell("sudo dpkg --install flotilla_*.deb")

    def shell(self, commands: str) -> str:
        """Runs commands on the administrator's machine, and keeps their exported variables for the next ones."""
        script = f". ./.variables\n{commands}\nexport -p >.variables"
        command = [self.machines / "bin/ssh", self.admin.address, "bash -eo pipefail -c", shlex.quote(script)]
        return self.admin.run(command, environment=self.environment, timeout=TIMEOUT_SECONDS)

    def wait_for_output(self, command: str, shown: str) -> None:
        outputs = []

        def is_shown() -> bool:
            try:
                outputs.append(self.shell(command))
            except CommandError as error:
                outputs.append(f"{error}\n{error.stdout}")
                return False
            return matches(shown, outputs[-1])

        try:
            wait_until(f"`{command}` prints {shown}", is_shown, interval=2)
        finally:
            print(*outputs[-1:], end="")

    def test_page_leads_to_a_healthy_and_monitored_cluster(self) -> None:
        for block in shell_blocks((ROOT / "docs/production.md").read_text().replace("10.0.0.", f"{SUBNET}.")):
            for command in block.commands:
                shown = block.output if block.output and command is block.commands[-1] else "..."
                print(f"$ {command.text}")
                if command.text == REPEATED:
                    self.wait_for_output(command.text, shown)
                    continue
                printed = self.shell(command.text)
                print(printed, end="")
                with self.subTest(line=command.line):
                    self.assertTrue(matches(shown, printed), f"the page shows:\n{shown}\nthe command prints:\n{printed}")

        self.wait_for_output(REPEATED, "nodes: 4, ... critical: 0, warnings: 0, notes: 0")
        self.wait_for_output("promtool query instant http://127.0.0.1:9090 'sum(up{cluster=\"shop\"})'", "{} => 3 @...")
        for path in ("metrics", "v1/topics"):
            self.assertEqual(self.shell(f"curl -s -o /dev/null -w '%{{http_code}}' --cacert shop/ca.pem https://{SUBNET}.4:7402/{path}"), "401")
        generated = self.shell("flotilla generate prometheus")
        fourth = "," + json.dumps(f"{SUBNET}.4:7402")
        self.assertIn(fourth, generated)
        self.assertEqual(generated.replace(fourth, ""), (self.home / "shop/prometheus/prometheus.yml").read_text())
        self.assertEqual([panic for log in self.machines.glob("*/node.log") for panic in panics_in(log)], [])
