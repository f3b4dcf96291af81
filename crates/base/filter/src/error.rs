//! Why an expression is refused, or its evaluation is stopped.

use std::fmt;

/// An invalid expression, with the position of the error.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub struct FilterError {
    /// Line and column of the error, from 1.
    place: Option<(usize, usize)>,
    reason: String,
}

/// The evaluation was stopped, so it is not known whether the filter selects the message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum OverBudget {
    #[error("the filter needs more than {steps_max} steps for this message")]
    Steps { steps_max: u64 },
    #[error("the filter needs more than {} MiB of memory for this message", .bytes_max >> 20)]
    Memory { bytes_max: u64 },
}

impl FilterError {
    pub(crate) fn new(place: Option<(usize, usize)>, reason: impl Into<String>) -> Self {
        let reason = reason.into();
        Self { place, reason }
    }

    /// For an error at a byte offset of the expression.
    pub(crate) fn at(text: &str, offset: usize, reason: impl Into<String>) -> Self {
        let before = text.get(..offset).unwrap_or(text);
        let line = before.matches('\n').count() + 1;
        let last = before.rsplit('\n').next().unwrap_or_default();
        Self::new(Some((line, last.chars().count() + 1)), reason)
    }
}

impl fmt::Display for FilterError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.place {
            Some((1, column)) => write!(f, "column {column}: ")?,
            Some((line, column)) => write!(f, "line {line}, column {column}: ")?,
            None => {}
        }
        f.write_str(&self.reason)
    }
}
