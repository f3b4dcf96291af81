"""The JVM of the short loads by Java's clients."""
import contextlib
from collections.abc import Iterator

from . import tools
from .processes import Client


class JavaClients:
    """One JVM with kafka/Loads.java for all runs and systems, so that it stays warm. It starts at its first use, or after a failure."""

    def __init__(self, stack: contextlib.ExitStack) -> None:
        self.stack = stack
        self.client: Client | None = None

    def lines(self, *command: object) -> Iterator[str]:
        if not self.client or self.client.process.poll() is not None:
            self.client = self.stack.enter_context(Client(*tools.java(), "Loads"))
        self.client.send(*command)
        try:
            yield from self.client.lines()
        except GeneratorExit:
            # The rest of this report would be taken for the next one.
            self.client.process.kill()
            self.client.process.wait()
            raise

    def run(self, *command: object) -> str:
        return "\n".join(self.lines(*command))
