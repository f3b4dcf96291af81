"""The errors of a deployment."""

from collections.abc import Sequence


class DeploymentError(Exception):
    """The deployment is not as it should be, so the run has no valid result."""


class NodeError(DeploymentError):
    """Nodes have panicked, or have exited although nobody stopped them."""

    def __init__(self, failures: Sequence[str]) -> None:
        super().__init__("\n".join(failures))
        self.failures = failures


class CommandError(DeploymentError):
    def __init__(self, command: Sequence[str], status: int, stdout: str, stderr: str) -> None:
        super().__init__(f"{' '.join(command)[:300]} exited with {status}: {(stdout + stderr).strip()[-2000:]}")
        self.status = status
        self.stdout = stdout
        self.stderr = stderr
