//! What the help has beyond the definitions of the commands: their groups, and examples.

use std::fmt::Write as _;

use clap::Command;

/// One shell command on each line. It belongs to the command that follows its first `flotilla`.
const EXAMPLES: &str = include_str!("examples.txt");
const PROGRAM: &str = "flotilla ";
/// A command with subcommands shows the first example of this many.
const OVERVIEW_EXAMPLES_MAX: usize = 4;
const FIRST_STEPS: &str = "\
Examples:
  flotilla dev
  flotilla topic create orders
  echo hello | flotilla produce orders
  flotilla consume orders
  flotilla help topic create";

#[rustfmt::skip]
const GROUPS: &[(&str, &[&str])] = &[
    ("Run nodes", &["dev", "server"]),
    ("Topics and records", &["topic", "produce", "consume", "group", "schema", "subject", "transaction"]),
    ("Topics files", &["apply", "diff", "export", "validate"]),
    ("Applications", &["subscription", "scheduled", "connector", "service", "trace", "job"]),
    ("Operations", &["doctor", "cluster", "support-bundle", "generate", "bench", "import"]),
    ("Backup and recovery", &["backup", "restore", "archive", "standby", "recover"]),
    ("Access", &["key", "acl", "auth", "quota", "cert"]),
    ("This program", &["context", "completions", "kbroker"]),
];

/// Adds groups and examples to the help. `program` is the whole command line of the binary.
pub fn with_guidance(program: Command) -> Command {
    let own = EXAMPLES.lines().map(str::to_owned);
    let of_kbroker = EXAMPLES
        .lines()
        .map(|line| line.replacen(PROGRAM, "flotilla kbroker ", 1));
    let examples: Vec<_> = own.chain(of_kbroker).collect();
    let examples: Vec<_> = examples
        .iter()
        .filter_map(|line| Example::of(line))
        .collect();
    let template = template(&program);
    let program = program.mut_subcommands(|command| with_examples(command, &examples));
    program.help_template(template).after_help(FIRST_STEPS)
}

#[derive(Clone, Copy)]
struct Example<'a> {
    line: &'a str,
    /// The words after those of the commands above.
    rest: &'a str,
}

impl<'a> Example<'a> {
    fn of(line: &'a str) -> Option<Self> {
        let (_, rest) = line.split_once(PROGRAM)?;
        Some(Self { line, rest })
    }

    fn below(self, command: &Command) -> Option<Self> {
        let (word, rest) = self.rest.split_once(' ').unwrap_or((self.rest, ""));
        (word == command.get_name()).then_some(Self { rest, ..self })
    }
}

fn with_examples(command: Command, of_parent: &[Example<'_>]) -> Command {
    let examples: Vec<_> = of_parent
        .iter()
        .filter_map(|one| one.below(&command))
        .collect();
    let shown: Vec<_> = if command.has_subcommands() {
        let first_of = |subcommand| examples.iter().find_map(|one| one.below(subcommand));
        let firsts = command.get_subcommands().filter_map(first_of);
        firsts.take(OVERVIEW_EXAMPLES_MAX).collect()
    } else {
        examples.clone()
    };
    let lines: Vec<_> = shown.iter().map(|one| one.line).collect();
    let mut text = format!("Examples:\n  {}", lines.join("\n  "));
    if let Some(exit_codes) = command.get_after_help() {
        text = format!("{text}\n\n{exit_codes}");
    }
    let command = command.after_help(text);
    command.mut_subcommands(|subcommand| with_examples(subcommand, &examples))
}

/// clap lists all subcommands under one heading.
fn template(program: &Command) -> String {
    let header = program.get_styles().get_header();
    let literal = program.get_styles().get_literal();
    let mut text = "{about-with-newline}\n{usage-heading} {usage}\n".to_owned();
    for (title, names) in GROUPS {
        let _ = writeln!(text, "\n{header}{title}:{header:#}");
        for name in *names {
            let about = program.find_subcommand(name).and_then(Command::get_about);
            let about = about.map(ToString::to_string).unwrap_or_default();
            let _ = writeln!(text, "  {literal}{name:<15}{literal:#} {about}");
        }
    }
    format!("{text}\n{header}Global options:{header:#}\n{{options}}{{after-help}}")
}
