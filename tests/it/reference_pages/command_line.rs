//! `docs/command-line.md`: the help of every command.

use super::output_of;

const INTRODUCTION: &str = "\
# Command line

The binary `flotilla` contains the server and all client commands. Results are printed to stdout, everything else to
stderr. `flotilla help COMMAND` prints the same text as this page.
";

/// A command with its subcommands.
struct Command {
    /// The command as the user types it, without `flotilla`.
    words: Vec<String>,
    /// The paragraphs before the usage.
    purpose: String,
    usage: String,
    /// What follows the usage: a title such as `Options:`, and its lines.
    sections: Vec<(String, String)>,
    below: Vec<Command>,
}

pub(super) fn page() -> String {
    let program = Command::read(Vec::new());
    let exit_codes = program.below.iter().find_map(|command| {
        let is_client = command.words == ["topic"];
        is_client.then(|| command.section("Exit codes:"))
    });
    let exit_codes = exit_codes.expect("`flotilla topic` is a command");
    let mut page = format!(
        "{INTRODUCTION}
| Command | Purpose |
|---|---|
"
    );
    for (title, lines) in program.sections.iter().filter(|(title, _)| is_group(title)) {
        page.push_str(&format!(
            "| **{}** | |
",
            title.trim_end_matches(':')
        ));
        for line in lines.lines() {
            let (name, purpose) = line.trim().split_once(' ').unwrap();
            page.push_str(&format!(
                "| [`flotilla {name}`](#flotilla-{name}) | {} |
",
                purpose.trim()
            ));
        }
    }
    let global = without_help_flag(program.section("Global options:"));
    page.push_str("\n## Global options\n\nEvery client command accepts these options:\n\n");
    page.push_str(&block(global));
    page.push_str("\n## Exit codes\n\nThe client commands end with one of these codes:\n\n");
    page.push_str(&block(exit_codes));
    for command in &program.below {
        command.write(exit_codes, &mut page);
    }
    page
}

impl Command {
    fn read(words: Vec<String>) -> Self {
        let mut arguments: Vec<_> = words.iter().map(String::as_str).collect();
        arguments.push("--help");
        let help = output_of(&arguments);
        let (purpose, rest) = help.split_once("Usage: ").expect("help names the usage");
        let (usage, rest) = rest.split_once("\n\n").unwrap_or((rest, ""));
        let sections = sections(rest);
        let lists = sections
            .iter()
            .filter(|(title, _)| title == "Commands:" || (words.is_empty() && is_group(title)));
        let below = lists.flat_map(|(_, lines)| subcommands(lines)).map(|name| {
            let mut words = words.clone();
            words.push(name.to_owned());
            Self::read(words)
        });
        let below = below.collect();
        Self {
            purpose: purpose.trim().to_owned(),
            usage: usage.to_owned(),
            sections,
            below,
            words,
        }
    }

    fn name(&self) -> String {
        format!("flotilla {}", self.words.join(" "))
    }

    fn section(&self, title: &str) -> &str {
        let mut sections = self.sections.iter();
        let section = sections.find(|(known, _)| known == title);
        section.map_or("", |(_, lines)| lines)
    }

    fn write(&self, common_exit_codes: &str, page: &mut String) {
        let level = "#".repeat(self.words.len() + 1);
        // The first line of a help text is a title without a full stop.
        let purpose = match self.purpose.split_once('\n') {
            Some((title, rest)) => format!("{title}.\n{rest}"),
            None => format!("{}.", self.purpose),
        };
        page.push_str(&format!("\n{level} {}\n\n{purpose}\n", self.name()));
        if self.below.is_empty() {
            let mut text = format!("Usage: {}\n", self.usage);
            for (title, lines) in &self.sections {
                let lines = without_help_flag(lines);
                let is_common = title == "Global options:" || lines == common_exit_codes;
                if !is_common && !lines.is_empty() {
                    text.push_str(&format!("\n{title}\n{lines}\n"));
                }
            }
            page.push_str(&format!("\n{}", block(&text)));
        }
        for command in &self.below {
            command.write(common_exit_codes, page);
        }
    }
}

/// Whether this section of the first help lists commands.
fn is_group(title: &str) -> bool {
    !["Global options:", "Examples:"].contains(&title)
}

/// The parts of a help text that begin with a title at the start of a line.
fn sections(help: &str) -> Vec<(String, String)> {
    let mut sections: Vec<(String, String)> = Vec::new();
    for line in help.lines().map(str::trim_end) {
        if line.ends_with(':') && !line.starts_with(' ') {
            sections.push((line.to_owned(), String::new()));
        } else if let Some((_, lines)) = sections.last_mut() {
            lines.push_str(line);
            lines.push('\n');
        }
    }
    for (_, lines) in &mut sections {
        lines.truncate(lines.trim_end().len());
    }
    sections
}

/// The names in a list of commands, without `help`.
fn subcommands(lines: &str) -> impl Iterator<Item = &str> {
    let names = lines.lines().filter_map(|line| {
        let line = line.strip_prefix("  ")?;
        line.split(' ').next().filter(|name| !name.is_empty())
    });
    names.filter(|name| *name != "help")
}

/// Every command has `--help`, as its last option.
fn without_help_flag(lines: &str) -> &str {
    let end = lines.find("  -h, --help").unwrap_or(lines.len());
    lines[..end].trim_end()
}

fn block(text: &str) -> String {
    format!("```text\n{}\n```\n", text.trim_end())
}
