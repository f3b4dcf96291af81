//! Intervals in the format `postgres`, as in `1 year 2 mons -3 days 04:05:06.789`.

use super::time::read_micros;
use super::value::ValueError;

/// The parts of an interval, each with its own sign.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Interval {
    pub(super) years: i64,
    pub(super) months: i64,
    pub(super) days: i64,
    /// Hours, minutes and seconds.
    pub(super) micros: i64,
}

impl Interval {
    pub(super) fn parse(text: &str) -> Result<Self, ValueError> {
        let invalid = ValueError::Invalid("interval");
        let mut interval = Self::default();
        let mut words = text.split_ascii_whitespace();
        while let Some(word) = words.next() {
            if word.contains(':') {
                interval.micros = read_time(word).ok_or(invalid)?;
                continue;
            }
            let number = word.parse::<i32>().map_err(|_| invalid)?.into();
            match words.next().unwrap_or_default().trim_end_matches('s') {
                "year" => interval.years = number,
                "mon" => interval.months = number,
                "day" => interval.days = number,
                _ => return Err(invalid),
            }
        }
        Ok(interval)
    }

    /// About how long it is. Debezium takes months for a twelfth of 365.25 days and calculates with floating-point numbers,
    /// so this does the same to get the same results.
    pub(super) fn approximate_micros(self) -> i64 {
        const DAYS_PER_MONTH: f64 = 365.25 / 12.0;
        let (hours, minutes, seconds) = self.time();
        let days = (self.years * 12 + self.months) as f64 * DAYS_PER_MONTH + self.days as f64;
        let minutes = (days * 24.0 + hours as f64) * 60.0 + minutes as f64;
        ((minutes * 60.0 + seconds as f64 / 1e6) * 1e6) as i64
    }

    /// As in `P1Y2M-3DT4H5M6.789S`.
    pub(super) fn to_iso(self) -> String {
        let (hours, minutes, micros) = self.time();
        let sign = if micros < 0 { "-" } else { "" };
        let (seconds, micros) = (micros.abs() / 1_000_000, micros.abs() % 1_000_000);
        let fraction = format!(".{micros:06}");
        let fraction = fraction.trim_end_matches('0').trim_end_matches('.');
        let Self {
            years,
            months,
            days,
            ..
        } = self;
        format!("P{years}Y{months}M{days}DT{hours}H{minutes}M{sign}{seconds}{fraction}S")
    }

    /// The hours, the minutes, and the seconds in microseconds.
    fn time(self) -> (i64, i64, i64) {
        const MINUTE: i64 = 60_000_000;
        (
            self.micros / (60 * MINUTE),
            self.micros / MINUTE % 60,
            self.micros % MINUTE,
        )
    }
}

/// The microseconds of a time such as `-04:05:06.789`. There can be more than 99 hours.
fn read_time(text: &str) -> Option<i64> {
    let (sign, time) = match text.strip_prefix('-') {
        Some(time) => (-1, time),
        None => (1, text.strip_prefix('+').unwrap_or(text)),
    };
    let (time, fraction) = time.split_once('.').unwrap_or((time, ""));
    let mut parts = time
        .split(':')
        .map(|part| part.parse::<u32>().ok().map(i64::from));
    let mut part = || parts.next().flatten();
    let seconds = part()? * 3600 + part()? * 60 + part()?;
    let micros = seconds
        .checked_mul(1_000_000)?
        .checked_add(read_micros(fraction)?)?;
    Some(sign * micros)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn intervals_are_read_as_postgresql_writes_them() {
        let known = [
            (
                "1 year 2 mons 3 days 04:05:06.789",
                "P1Y2M3DT4H5M6.789S",
                37_091_106_789_000,
            ),
            ("-1 days", "P0Y0M-1DT0H0M0S", -86_400_000_000),
            ("1 mon -00:00:00.5", "P0Y1M0DT0H0M-0.5S", 2_629_799_500_000),
            ("00:00:00", "P0Y0M0DT0H0M0S", 0),
        ];
        for (text, iso, micros) in known {
            let interval = Interval::parse(text).unwrap();
            assert_eq!(
                (interval.to_iso().as_str(), interval.approximate_micros()),
                (iso, micros)
            );
        }
        for wrong in ["1", "1 week", "x days", "1:2", "00:00:00.x"] {
            assert_eq!(
                Interval::parse(wrong),
                Err(ValueError::Invalid("interval")),
                "{wrong}"
            );
        }
    }

    proptest! {
        #[test]
        fn all_parts_keep_their_sign(
            years in -999_i64..999,
            months in -11_i64..12,
            days in -999_i64..999,
            micros in -900_000_000_000_i64..900_000_000_000,
        ) {
            let (sign, time) = (if micros < 0 { "-" } else { "" }, micros.abs());
            let (hours, minutes) = (time / 3_600_000_000, time / 60_000_000 % 60);
            let (seconds, fraction) = (time / 1_000_000 % 60, time % 1_000_000);
            let text = format!(
                "{years} years {months} mons {days} days {sign}{hours:02}:{minutes:02}:{seconds:02}.{fraction:06}"
            );
            let expected = Interval { years, months, days, micros };
            prop_assert_eq!(Interval::parse(&text), Ok(expected));
        }
    }
}
