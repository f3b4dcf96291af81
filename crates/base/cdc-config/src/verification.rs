//! The properties that begin with `verify.`.

use std::time::Duration;

use crate::reader::Reader;

/// How the tables of a connector are compared with their topics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct VerifySettings {
    /// `verify.interval.ms`. `None` is only on request.
    pub interval: Option<Duration>,
    /// `verify.repair`, for verifications on the schedule.
    pub repairs: bool,
    /// `verify.rows.per.second`.
    pub rows_per_second: u64,
}

impl Default for VerifySettings {
    fn default() -> Self {
        Self {
            interval: None,
            repairs: false,
            rows_per_second: 500_000,
        }
    }
}

pub(crate) fn read(reader: &mut Reader) -> VerifySettings {
    let interval = reader.number("verify.interval.ms", 0);
    let interval = interval.filter(|interval| *interval > 0);
    let repairs = reader.flag("verify.repair");
    if repairs && interval.is_none() {
        reader.warn(
            "verify.repair",
            "has no effect without `verify.interval.ms`",
        );
    }
    let rate = reader.number("verify.rows.per.second", 1);
    VerifySettings {
        interval: interval.map(Duration::from_millis),
        repairs,
        rows_per_second: rate.unwrap_or_else(|| VerifySettings::default().rows_per_second),
    }
}
