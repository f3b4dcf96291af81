"""Translates a page and its rules into a shell script that calls the functions of steps.sh."""

import re
import shlex
from collections import Counter

from page import Block, Command
from rules import PageRules, Rule


class Script:
    def __init__(self, blocks: list[Block], rules: PageRules, skipped_programs: dict[str, str]) -> None:
        self.tally: Counter[str] = Counter()
        self.skipped: list[tuple[Command, str]] = []
        self._rules = rules
        self._skipped_programs = skipped_programs
        self._lines = [rules.setup]
        _reject_unused(rules, [command.text for block in blocks for command in block.commands])
        for block in blocks:
            self._add_block(block)

    def text(self) -> str:
        return "".join(f"{line}\n" for line in self._lines if line)

    def _add_block(self, block: Block) -> None:
        rules = [self._rules.rule_for(command.text) for command in block.commands]
        block_reasons = [rule.skip_block for rule in rules]
        for command, rule in zip(block.commands, rules, strict=True):
            self._call("announce", str(command.line), command.text)
            self._lines.append(rule.before)
            program_reasons = [self._skipped_programs.get(call[0]) for call in command.calls()]
            if reason := next(filter(None, [rule.skip, *block_reasons, *program_reasons]), None):
                self._skip(command, reason)
            else:
                text = self._replace_placeholders(command)
                self._run(text, rule)
                self._compare(text, block.output if command is block.commands[-1] else None, rule)
            self._lines.append(rule.after)

    def _skip(self, command: Command, reason: str) -> None:
        self.tally["skipped"] += 1
        self.skipped.append((command, reason))
        for call in command.calls():
            if call[0] == "flotilla":
                # Arguments are parsed from the left, so an unknown one fails before --help takes effect.
                self._call("run", "0", shlex.join([*call, "--help"]) + " >/dev/null")
                self.tally["parsed"] += 1

    def _replace_placeholders(self, command: Command) -> str:
        text = command.text
        for placeholder, value in self._rules.replace.items():
            text = text.replace(placeholder, value)
        self.tally["as typed" if text == command.text else "with replacements"] += 1
        return text

    def _run(self, text: str, rule: Rule) -> None:
        if rule.until:
            self._call("start", text, rule.until)
        elif text.startswith("flotilla dev ") and not text.endswith("&"):
            self._call("start", text, "printed ready:")
        else:
            self._call("run", str(rule.status), text)

    def _compare(self, text: str, shown: str | None, rule: Rule) -> None:
        if shown:
            pattern = f"^{_pattern(shown, rule.varies)}$"
            if rule.repeat or rule.output_of:
                self._call("await_output", rule.output_of or text, pattern)
            else:
                self._call("expect_output", pattern)
        if rule.prints:
            self._call("expect_output", _pattern(rule.prints, []))
        self.tally["outputs"] += bool(shown or rule.prints)

    def _call(self, *words: str) -> None:
        self._lines.append(shlex.join(words))


def _reject_unused(rules: PageRules, commands: list[str]) -> None:
    used = [rules.rule_for(command) for command in commands]
    unused = [rule.command for rule in rules.rules if rule not in used]
    unused += [placeholder for placeholder in rules.replace if not any(placeholder in command for command in commands)]
    if unused:
        raise ValueError(f"these entries of pages.toml apply to no command: {unused}")


def _pattern(shown: str, varies: list[str]) -> str:
    """A regular expression for the output without its white space. An ellipsis stands for any text."""
    stable_parts = re.split("|".join([r"\.\.\.", "…", *varies]), shown)
    pattern = ".*".join(re.escape("".join(part.split())) for part in stable_parts)
    # A table of varying numbers would exceed grep's limit of backtracking with adjacent or greedy wildcards.
    return re.sub(r"(\.\*)+", ".*?", pattern)
