//! What a check has found.

use std::fmt::Display;

use serde::Serialize;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Level {
    /// It carries over, with a difference that the user should know.
    Warning,
    /// It does not carry over. The import finishes only if the user accepts that.
    Unsupported,
    /// The import cannot go on.
    Error,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Finding {
    pub level: Level,
    pub message: String,
}

impl Level {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Warning => "warning",
            Self::Unsupported => "unsupported",
            Self::Error => "error",
        }
    }

    pub(crate) fn finding(self, message: impl Display) -> Finding {
        Finding {
            level: self,
            message: message.to_string(),
        }
    }
}

pub(crate) fn count(findings: &[Finding], level: Level) -> usize {
    findings
        .iter()
        .filter(|finding| finding.level == level)
        .count()
}

/// The first few names, and the number of the others.
pub(crate) fn listed(names: &[impl Display]) -> String {
    const SHOWN_MAX: usize = 10;
    let shown: Vec<_> = names
        .iter()
        .take(SHOWN_MAX)
        .map(ToString::to_string)
        .collect();
    match names.len() - shown.len() {
        0 => shown.join(", "),
        more => format!("{} and {more} more", shown.join(", ")),
    }
}
