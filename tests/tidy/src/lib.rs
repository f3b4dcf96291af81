//! Rules of the repository that the compiler does not check, as functions from text to findings.
//!
//! Each function is tested with invalid samples in its own file. `repository.rs` contains the tables and applies
//! the rules to the repository. No rule changes a file.

pub mod constants;
pub mod cycles;
pub mod documents;
pub mod manifests;
#[cfg(test)]
mod repository;
mod rust_file;
pub mod sources;
pub mod words;
mod workspace;

use std::fmt;

pub use rust_file::RustFile;
pub use workspace::{TextFile, Workspace};

/// A violation of a rule, with its place.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Finding {
    place: String,
    what: String,
}

impl Finding {
    pub fn new(place: impl Into<String>, what: impl Into<String>) -> Self {
        Self {
            place: place.into(),
            what: what.into(),
        }
    }

    fn at_line(path: &str, line_index: usize, what: impl Into<String>) -> Self {
        Self::new(format!("{path}:{}", line_index + 1), what)
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.place, self.what)
    }
}

/// Panics if there are findings, and prints each on its own line.
#[track_caller]
pub fn assert_none(findings: &[Finding]) {
    let lines: Vec<_> = findings.iter().map(Finding::to_string).collect();
    assert!(lines.is_empty(), "\n{}\n", lines.join("\n"));
}
