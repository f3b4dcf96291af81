//! Errors in a topics file, with their positions.

use std::fmt;

use crate::error::CommandError;

/// A position in a file. Line and column start at 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Position {
    pub(super) line: u64,
    pub(super) column: u64,
}

impl Position {
    /// A message about this position of the file `name`.
    pub(super) fn describe(self, name: &str, message: impl fmt::Display) -> String {
        let Self { line, column } = self;
        format!("{name}:{line}:{column}: {message}")
    }
}

/// All errors in a file, so that the user can correct them together.
#[derive(Debug, Default)]
pub(super) struct Diagnostics {
    found: Vec<(Position, String)>,
    warnings: Vec<(Position, String)>,
}

impl Diagnostics {
    pub(super) fn add(&mut self, position: Position, message: impl fmt::Display) {
        self.found.push((position, message.to_string()));
    }

    /// Notes something that does not make the file invalid.
    pub(super) fn warn(&mut self, position: Position, message: String) {
        self.warnings.push((position, message));
    }

    pub(super) fn take_warnings(&mut self) -> Vec<(Position, String)> {
        std::mem::take(&mut self.warnings)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.found.is_empty()
    }

    /// The first error, with its line.
    pub(super) fn into_first(self) -> String {
        let first = self.found.into_iter().next();
        first.map_or_else(String::new, |(position, message)| {
            format!("line {}: {message}", position.line)
        })
    }

    /// The errors in the order of their positions in the file `name`. Only the first error of each position is
    /// included, because the others result from it.
    pub(super) fn into_errors(mut self, name: &str) -> Vec<CommandError> {
        self.found
            .sort_by_key(|(position, _)| (position.line, position.column));
        self.found.dedup_by_key(|(position, _)| *position);
        let found = self.found.into_iter();
        found
            .map(|(position, message)| CommandError::file(position.describe(name, message)))
            .collect()
    }
}
