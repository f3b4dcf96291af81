"""Finds the shell commands of a Markdown page, and the output that the page shows for them."""

import re
import shlex
import subprocess
import textwrap
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import zip_longest

FENCE = re.compile(r"^ *```(?P<language>\w*)\n(?P<body>.*?)^ *```$", re.MULTILINE | re.DOTALL)
SHELL_LANGUAGES = {"sh", "bash", "shell"}
OUTPUT_LANGUAGES = {"json", "text"}
# The word after one of these is a program, as in `kubectl exec POD -- flotilla`.
SEPARATORS = {"|", "||", "&", "&&", ";", "(", ")", "--", "do", "if", "then", "until", "while"}


@dataclass(frozen=True)
class Command:
    line: int
    text: str

    def calls(self) -> list[list[str]]:
        """The programs that the command starts, each with its arguments."""
        words = shlex.shlex(self.text.replace("\\\n", ""), posix=True, punctuation_chars=True)
        words.whitespace_split = True
        calls: list[list[str]] = [[]]
        for word in words:
            if word in SEPARATORS:
                calls.append([])
            elif word.startswith(("<", ">")):
                next(words, None)
            elif calls[-1] or not re.match(r"\w+=", word):
                calls[-1].append(word)
        as_other_user = [call[3:] if call[1] == "-u" else call[1:] for call in calls if call[:1] == ["sudo"]]
        return [call for call in calls + as_other_user if call]


@dataclass(frozen=True)
class Block:
    commands: list[Command]
    # A block of JSON or text that follows directly is the output of the last command.
    output: str | None


def shell_blocks(markdown: str) -> Iterator[Block]:
    fences = list(FENCE.finditer(markdown))
    for fence, following in zip_longest(fences, fences[1:]):
        if fence["language"] not in SHELL_LANGUAGES:
            continue
        is_adjacent = following is not None and markdown[fence.end() : following.start()].isspace()
        output = following["body"] if is_adjacent and following["language"] in OUTPUT_LANGUAGES else None
        first_line = markdown.count("\n", 0, fence.start("body")) + 1
        yield Block(list(_commands(textwrap.dedent(fence["body"]), first_line)), output)


def _commands(body: str, first_line: int) -> Iterator[Command]:
    pending: Command | None = None
    for number, line in enumerate(body.splitlines(), first_line):
        if pending is None and (not line or line.startswith("#")):
            continue
        pending = Command(pending.line, f"{pending.text}\n{line}") if pending else Command(number, line)
        if _is_complete(pending.text):
            yield pending
            pending = None
    if pending:
        raise ValueError(f"the command in line {pending.line} has a syntax error")


def _is_complete(text: str) -> bool:
    # For an open here-document, bash only prints a warning.
    return not text.endswith("\\") and not subprocess.run(["bash", "-n", "-c", text], capture_output=True, check=False).stderr
