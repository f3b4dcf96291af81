//! The output of commands. Data goes to one writer, everything else to another.
//!
//! Names, errors and records come from other people, and could control the terminal. So text for people is always written
//! with escapes for control characters. Records, files and JSON are exact, unless they are written to a terminal.

#[cfg(test)]
mod captured;
mod report;
mod table;
mod time;

use std::fmt::Display;
use std::io::{self, BufWriter, IsTerminal, Write};

use clap::ValueEnum;
use flotilla_client::StaleReads;
use flotilla_encoding::{visible_bytes, visible_line, visible_text};
use rustix::process::getpgrp;
use rustix::termios::tcgetpgrp;
use serde::Serialize;

use crate::error::CommandError;

#[cfg(test)]
pub(crate) use captured::Captured;
pub use table::Table;
pub(crate) use table::{one_line, or_dash};
pub(crate) use time::time_text_in_seconds;

/// The format of results.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum OutputFormat {
    /// Tables and plain text
    #[default]
    Table,
    /// One JSON object per line, for programs
    Json,
}

/// The two writers.
///
/// Writing blocks while the reader is slow. Commands write on the thread that entered the runtime, and the tasks of the
/// client continue on the others.
pub struct Output {
    data: Box<dyn Write + Send>,
    notes: Box<dyn Write + Send>,
    data_is_terminal: bool,
    /// And it understands the escape sequences of the progress line.
    notes_is_terminal: bool,
    /// Whether the terminal shows a progress line, which the next note replaces.
    progress_is_shown: bool,
    /// Whether the cursor is behind a question. The next note then starts a new line.
    question_is_open: bool,
    has_warned_of_copy: bool,
    /// The cluster of the command, until a question has named it.
    cluster: Option<String>,
}

impl Output {
    /// Time between two updates of the progress line.
    pub(crate) const PROGRESS_INTERVAL: std::time::Duration = std::time::Duration::from_millis(500);

    /// stdout and stderr.
    pub fn process() -> Self {
        let (stdout, stderr) = (io::stdout(), io::stderr());
        Self {
            data_is_terminal: stdout.is_terminal(),
            notes_is_terminal: stderr.is_terminal()
                && std::env::var_os("TERM").is_none_or(|kind| kind != "dumb"),
            ..Self::new(
                Box::new(BufWriter::with_capacity(64 << 10, stdout)),
                Box::new(stderr),
            )
        }
    }

    /// Uses other writers, which are not terminals.
    pub fn new(data: Box<dyn Write + Send>, notes: Box<dyn Write + Send>) -> Self {
        Self {
            data,
            notes,
            data_is_terminal: false,
            notes_is_terminal: false,
            progress_is_shown: false,
            question_is_open: false,
            has_warned_of_copy: false,
            cluster: None,
        }
    }

    pub(crate) fn data(&mut self, bytes: &[u8]) -> Result<(), CommandError> {
        let written = if self.data_is_terminal {
            self.data.write_all(visible_bytes(bytes).as_bytes())
        } else {
            self.data.write_all(bytes)
        };
        written.map_err(CommandError::Write)
    }

    /// Line feeds in the text are kept. Pass text of other people through [`one_line`], or put it into a [`Table`].
    pub(crate) fn line(&mut self, text: impl Display) -> Result<(), CommandError> {
        writeln!(self.data, "{}", visible_text(&text.to_string())).map_err(CommandError::Write)
    }

    pub(crate) fn json(&mut self, value: &impl Serialize) -> Result<(), CommandError> {
        let mut json =
            serde_json::to_vec(value).map_err(|error| CommandError::Write(error.into()))?;
        json.push(b'\n');
        self.data(&json)
    }

    /// The result of an operation on one thing, as in `subscription billing: paused`.
    pub(crate) fn result(
        &mut self,
        kind: &str,
        name: &str,
        result: &str,
        format: OutputFormat,
    ) -> Result<(), CommandError> {
        match format {
            OutputFormat::Table => self.line(format_args!("{kind} {name}: {result}")),
            OutputFormat::Json => self.json(&serde_json::json!({ kind: name, "result": result })),
        }
    }

    pub(crate) fn flush(&mut self) -> Result<(), CommandError> {
        self.data.flush().map_err(CommandError::Write)
    }

    /// Writes a line to stderr.
    pub(crate) fn note(&mut self, text: impl Display) {
        self.clear_progress();
        if std::mem::take(&mut self.question_is_open) {
            let _ = writeln!(self.notes);
        }
        // An error cannot be reported if stderr is closed.
        let _ = writeln!(self.notes, "{}", visible_text(&text.to_string()));
    }

    /// Warns once if the command has read a copy without a majority.
    pub(crate) fn warn_if_behind(&mut self) {
        if let Some(missing) = StaleReads::so_far().filter(|_| !self.has_warned_of_copy) {
            self.has_warned_of_copy = true;
            self.note(format_args!(
                "warning: this is read from a copy that may be behind: {missing}"
            ));
        }
    }

    pub(crate) fn name_cluster(&mut self, cluster: String) {
        self.cluster = Some(cluster);
    }

    /// Says once which cluster a question is about.
    pub(crate) fn note_cluster(&mut self) {
        if let Some(cluster) = self.cluster.take() {
            self.note(format_args!("cluster: {cluster}"));
        }
    }

    /// Writes a question. The user enters the reply on the same line.
    pub(crate) fn question(&mut self, text: impl Display) {
        self.clear_progress();
        let _ = write!(self.notes, "{}", visible_text(&text.to_string()));
        let _ = self.notes.flush();
        self.question_is_open = true;
    }

    /// Notes that the user has entered a reply, which also ended the line.
    pub(crate) fn close_question(&mut self) {
        self.question_is_open = false;
    }

    /// Whether to print progress: stderr is a terminal, and no data is printed to the same terminal.
    pub(crate) fn can_show_progress(&self, prints_data: bool) -> bool {
        self.notes_is_terminal && !(self.data_is_terminal && prints_data)
    }

    /// Replaces the progress line. Call it only where [`Self::can_show_progress`].
    pub(crate) fn progress(&mut self, text: impl Display) {
        if is_in_background() {
            // The line has the prompt of the shell, and what the user types there.
            self.progress_is_shown = false;
            return;
        }
        let _ = write!(self.notes, "\r\x1b[2K{}", visible_line(&text.to_string()));
        let _ = self.notes.flush();
        self.progress_is_shown = true;
    }

    pub(crate) fn clear_progress(&mut self) {
        if std::mem::take(&mut self.progress_is_shown) {
            let _ = write!(self.notes, "\r\x1b[2K");
        }
    }
}

fn is_in_background() -> bool {
    tcgetpgrp(io::stderr()).is_ok_and(|foreground| foreground != getpgrp())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_are_exact_unless_they_are_written_to_a_terminal() {
        let (mut output, captured) = Captured::new();
        output.data(b"\x1b\n").unwrap();
        output.data_is_terminal = true;
        output.data(b"\x1b\xff\n").unwrap();
        output.json(&"\u{202e}").unwrap();
        assert_eq!(captured.data(), "\x1b\n\\u001b\\xff\n\"\\u202e\"\n");
    }

    #[test]
    fn text_for_people_is_always_escaped() {
        let (mut output, captured) = Captured::new();
        let mut table = Table::new(["A", "B"]);
        table.row(["a\nb".into(), "\u{202e}".into()]);
        output.line(table).unwrap();
        output.note("\x1b[2J");
        assert_eq!(captured.data(), "A     B\na\\nb  \\u202e\n");
        assert_eq!(captured.notes(), "\\u001b[2J\n");
    }
}
