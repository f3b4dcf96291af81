//! Numbers, durations and sizes as people write them: `6.048e+08`, `7d` and `64KiB`.

use std::time::Duration;

/// The largest integer below which every integer is exact as a floating-point number.
const EXACT_MAX: f64 = 9_007_199_254_740_992.0;

/// What a value should have been.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum UnitError {
    #[error("expected a time such as 250ms, 10s, 5m, 2h or 1d")]
    Duration,
    #[error("expected a time such as 250ms, 10s, 5m, 2h or 1d, or forever")]
    DurationOrForever,
    #[error("expected bytes such as 1000, 64KiB or 1MiB")]
    Bytes,
}

/// Whole numbers with their units, the largest unit first, such as `250ms` or `1h30m`.
pub fn parse_duration(text: &str) -> Result<Duration, UnitError> {
    let mut rest = text;
    let mut millis = 0_u64;
    let mut previous_unit_ms = u64::MAX;
    loop {
        let (count, after) = split_unit(rest);
        let unit_end = after.find(|character: char| character.is_ascii_digit());
        let (unit, next) = after.split_at(unit_end.unwrap_or(after.len()));
        let unit_ms: u64 = match unit {
            "ms" => 1,
            "s" => 1_000,
            "m" => 60_000,
            "h" => 3_600_000,
            "d" => 86_400_000,
            _ => return Err(UnitError::Duration),
        };
        if unit_ms >= previous_unit_ms {
            return Err(UnitError::Duration);
        }
        let count: u64 = count.parse().map_err(|_| UnitError::Duration)?;
        let sum = count
            .checked_mul(unit_ms)
            .and_then(|part| millis.checked_add(part));
        millis = sum.ok_or(UnitError::Duration)?;
        if next.is_empty() {
            return Ok(Duration::from_millis(millis));
        }
        rest = next;
        previous_unit_ms = unit_ms;
    }
}

/// A size in bytes, optionally with a binary unit: `100`, `64KiB`, `1 MiB`, `2Gi`.
pub fn parse_bytes(text: &str) -> Result<usize, UnitError> {
    let (count, unit) = split_unit(text);
    let unit_bytes: usize = match unit.trim_start() {
        "" | "B" => 1,
        "K" | "Ki" | "KiB" => 1 << 10,
        "M" | "Mi" | "MiB" => 1 << 20,
        "G" | "Gi" | "GiB" => 1 << 30,
        "T" | "Ti" | "TiB" => 1 << 40,
        _ => return Err(UnitError::Bytes),
    };
    let count: usize = count.parse().map_err(|_| UnitError::Bytes)?;
    count.checked_mul(unit_bytes).ok_or(UnitError::Bytes)
}

/// A number of milliseconds, or a duration with units.
pub fn read_millis(text: &str) -> Option<u64> {
    match whole_number(text) {
        Some(number) => number.try_into().ok(),
        None => parse_duration(text).ok()?.as_millis().try_into().ok(),
    }
}

/// A number of bytes, or a size with a unit.
pub fn read_bytes(text: &str) -> Option<u64> {
    match whole_number(text) {
        Some(number) => number.try_into().ok(),
        None => parse_bytes(text).ok()?.try_into().ok(),
    }
}

/// Reads a whole number such as `604800000`. Also accepts `6.048e+08` and `604800000.0`, the notation of Helm and
/// spreadsheets. `None` for any other string.
pub fn whole_number(text: &str) -> Option<i64> {
    let is_number =
        |byte: u8| byte.is_ascii_digit() || matches!(byte, b'.' | b'e' | b'E' | b'+' | b'-');
    match text.parse() {
        Ok(number) => Some(number),
        Err(_) if text.bytes().all(is_number) => text.parse().ok().and_then(whole),
        Err(_) => None,
    }
}

/// Converts a floating-point number to an integer if its value is whole.
pub fn whole(number: f64) -> Option<i64> {
    (number.fract() == 0.0 && number.abs() <= EXACT_MAX).then_some(number as i64)
}

fn split_unit(text: &str) -> (&str, &str) {
    let unit_start = text.find(|character: char| !character.is_ascii_digit());
    text.split_at(unit_start.unwrap_or(text.len()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_need_a_unit() {
        assert_eq!(parse_duration("250ms"), Ok(Duration::from_millis(250)));
        assert_eq!(parse_duration("2h"), Ok(Duration::from_secs(7_200)));
        assert_eq!(parse_duration("1h30m"), Ok(Duration::from_secs(5_400)));
        for wrong in ["1h30", "5m1h", "1m1m", "1h 30m"] {
            assert!(parse_duration(wrong).is_err(), "{wrong}");
        }
        for wrong in ["", "10", "s", "-1s", "1.5s", "1w", "18446744073709551615d"] {
            assert!(parse_duration(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn sizes_may_have_a_binary_unit() {
        assert_eq!(parse_bytes("100"), Ok(100));
        assert_eq!(parse_bytes("64KiB"), Ok(65_536));
        assert_eq!(parse_bytes("1M"), Ok(1_048_576));
        assert_eq!(parse_bytes("2GiB"), Ok(2_147_483_648));
        for wrong in ["", "KiB", "1GB", "99999999999999999M", "-1"] {
            assert!(parse_bytes(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn whole_numbers_may_have_an_exponent() {
        for text in ["604800000", "6.048e+08", "6.048E8", "604800000.0"] {
            assert_eq!(whole_number(text), Some(604_800_000), "{text}");
        }
        assert_eq!(whole_number("-1"), Some(-1));
        for text in [
            "", "1.5", "1e-3", "1e300", "inf", "NaN", "0x10", "1_000", "7d", "e",
        ] {
            assert_eq!(whole_number(text), None, "{text}");
        }
    }

    #[test]
    fn quantities_are_numbers_or_have_their_own_unit() {
        assert_eq!(read_millis("1500"), Some(1_500));
        assert_eq!(read_millis("1m30s"), Some(90_000));
        assert_eq!(read_bytes("2 Gi"), Some(2 << 30));
        assert_eq!(read_bytes("1e3"), Some(1_000));
        for wrong in ["-1", "1MiB", "", "1.5"] {
            assert_eq!(read_millis(wrong), None, "{wrong}");
        }
        assert_eq!(read_bytes("1s"), None);
    }
}
