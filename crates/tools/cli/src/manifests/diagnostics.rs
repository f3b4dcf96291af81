//! Errors in a topics file, with their positions.

use std::fmt;

use crate::error::CommandError;

/// A position in a file. Line and column start at 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Place {
    pub(super) line: u64,
    pub(super) column: u64,
}

impl Place {
    /// A message about this position of the file `name`.
    pub(super) fn describe(self, name: &str, message: impl fmt::Display) -> String {
        let Self { line, column } = self;
        format!("{name}:{line}:{column}: {message}")
    }
}

/// All errors in a file, so that the user can correct them together.
#[derive(Debug, Default)]
pub(super) struct Diagnostics {
    found: Vec<(Place, String)>,
}

impl Diagnostics {
    pub(super) fn add(&mut self, place: Place, message: impl fmt::Display) {
        self.found.push((place, message.to_string()));
    }

    pub(super) fn is_empty(&self) -> bool {
        self.found.is_empty()
    }

    /// The first error, with its line.
    pub(super) fn into_first(self) -> String {
        let first = self.found.into_iter().next();
        first.map_or_else(String::new, |(place, message)| {
            format!("line {}: {message}", place.line)
        })
    }

    /// The errors in the order of their positions in the file `name`. Only the first error of each position is
    /// included, because the others result from it.
    pub(super) fn into_errors(mut self, name: &str) -> Vec<CommandError> {
        self.found
            .sort_by_key(|(place, _)| (place.line, place.column));
        self.found.dedup_by_key(|(place, _)| *place);
        let found = self.found.into_iter();
        found
            .map(|(place, message)| CommandError::file(place.describe(name, message)))
            .collect()
    }
}
