//! Timestamps of records and log entries.

use std::fmt;

use chrono::{DateTime, Datelike, SecondsFormat};

/// Milliseconds since 1970-01-01T00:00:00Z.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Timestamp(i64);

impl Timestamp {
    pub const fn from_millis(millis: i64) -> Self {
        Self(millis)
    }

    pub const fn as_millis(self) -> i64 {
        self.0
    }

    /// The timestamp `millis` earlier, or the earliest possible one.
    #[must_use]
    pub const fn minus_millis(self, millis: u64) -> Self {
        Self(self.0.saturating_sub_unsigned(millis))
    }

    /// Like `2026-01-31T12:00:00.000Z`. All texts have this length, so their order is that of the times. `None` if the year does not
    /// have four digits.
    pub fn to_rfc_3339(self) -> Option<String> {
        let time = DateTime::from_timestamp_millis(self.0)?;
        (0..=9_999)
            .contains(&time.year())
            .then(|| time.to_rfc3339_opts(SecondsFormat::Millis, true))
    }
}

impl fmt::Display for Timestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ms", self.0)
    }
}
