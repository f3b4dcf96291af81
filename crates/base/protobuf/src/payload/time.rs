//! Timestamps and durations as text.

use chrono::{DateTime, Datelike, Timelike};

const NANOS_PER_SECOND: u32 = 1_000_000_000;
/// From the year 1 to the year 9999.
const TIMESTAMP_SECONDS: std::ops::Range<i64> = -62_135_596_800..253_402_300_800;
/// 10,000 years.
const DURATION_SECONDS_MAX: u64 = 315_576_000_000;

/// The fields of a timestamp or of a duration.
#[derive(Clone, Copy)]
pub(super) struct Time {
    pub(super) seconds: i64,
    pub(super) nanos: i32,
}

impl Time {
    /// `None` if the fields are out of range.
    pub(super) fn timestamp_text(self) -> Option<String> {
        let nanos = self.timestamp_nanos()?;
        let time = DateTime::from_timestamp(self.seconds, 0)?;
        Some(format!(
            "{:04}-{:02}-{:02}T{:02}:{:02}:{:02}{}Z",
            time.year(),
            time.month(),
            time.day(),
            time.hour(),
            time.minute(),
            time.second(),
            fraction(nanos),
        ))
    }

    pub(super) fn parse_timestamp(text: &str) -> Option<Self> {
        let parsed = DateTime::parse_from_rfc3339(text).ok()?;
        let time = Self {
            seconds: parsed.timestamp(),
            nanos: parsed.timestamp_subsec_nanos().try_into().ok()?,
        };
        time.timestamp_nanos()?;
        Some(time)
    }

    /// `None` if the fields are out of range, or have different signs.
    pub(super) fn duration_text(self) -> Option<String> {
        let seconds = self.seconds.unsigned_abs();
        let nanos = self.nanos.unsigned_abs();
        let is_negative = self.seconds < 0 || self.nanos < 0;
        let is_positive = self.seconds > 0 || self.nanos > 0;
        if seconds > DURATION_SECONDS_MAX
            || nanos >= NANOS_PER_SECOND
            || (is_negative && is_positive)
        {
            return None;
        }
        let sign = if is_negative { "-" } else { "" };
        Some(format!("{sign}{seconds}{}s", fraction(nanos)))
    }

    pub(super) fn parse_duration(text: &str) -> Option<Self> {
        let number = text.strip_suffix('s')?;
        let (sign, number) = number
            .strip_prefix('-')
            .map_or((1, number), |rest| (-1, rest));
        let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
        let is_digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
        if !is_digits(whole) || !is_digits(fraction) || fraction.len() > 9 {
            return None;
        }
        let seconds: i64 = whole.parse().ok()?;
        let nanos: i32 = format!("{fraction:0<9}").parse().ok()?;
        (seconds.unsigned_abs() <= DURATION_SECONDS_MAX).then_some(Self {
            seconds: seconds * i64::from(sign),
            nanos: nanos * sign,
        })
    }

    fn timestamp_nanos(self) -> Option<u32> {
        let nanos = u32::try_from(self.nanos).ok()?;
        (nanos < NANOS_PER_SECOND && TIMESTAMP_SECONDS.contains(&self.seconds)).then_some(nanos)
    }
}

/// 0, 3, 6 or 9 digits.
fn fraction(nanos: u32) -> String {
    if nanos == 0 {
        return String::new();
    }
    format!(".{nanos:09}").trim_end_matches("000").to_owned()
}
