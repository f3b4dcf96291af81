//! Dates and times of outbox rows as PostgreSQL writes them, and those of messages as in `2026-01-31T12:30:45Z`.

use crate::events::time::{Day, MICROS_PER_DAY, Moment};

/// Microseconds since 1970. A time without a zone counts as UTC. `None` for `infinity`.
pub(super) fn read_micros(text: &str) -> Option<i64> {
    let Moment::At(Day(day), time) = read(text)? else {
        return None;
    };
    day.checked_mul(MICROS_PER_DAY)?.checked_add(time.micros)
}

/// Days since 1970.
pub(super) fn read_days(text: &str) -> Option<i64> {
    Day::parse(text).ok().map(|Day(days)| days)
}

/// As in `2026-01-31T12:30:45.000000Z`.
pub(super) fn in_utc(text: &str) -> Option<String> {
    let Moment::At(day, time) = read(text)? else {
        return None;
    };
    let mut out = Vec::new();
    day.write(&mut out);
    out.push(b'T');
    time.write(Some(6), &mut out);
    out.push(b'Z');
    String::from_utf8(out).ok()
}

fn read(text: &str) -> Option<Moment> {
    let text = text.replacen('T', " ", 1);
    let mut text = text.strip_suffix('Z').unwrap_or(&text).to_owned();
    if let Some(point) = text.find('.') {
        let digits = text[point + 1..].bytes();
        let digits = digits.take_while(u8::is_ascii_digit).count();
        // PostgreSQL has microseconds, and other programs nanoseconds.
        text.replace_range(point + 1 + digits.min(6)..point + 1 + digits, "");
    }
    Some(Moment::parse(&text).ok()?.in_utc())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_read_as_postgresql_writes_them() {
        for (text, expected) in [
            ("2024-02-29 10:30:45.123456", Some(1_709_202_645_123_456)),
            ("2024-02-29 12:30:45.5+02", Some(1_709_202_645_500_000)),
            ("2024-02-29 16:00:45+05:30", Some(1_709_202_645_000_000)),
            ("2024-02-29T10:30:45Z", Some(1_709_202_645_000_000)),
            (
                "2024-02-29T12:30:45.123456789+02:00",
                Some(1_709_202_645_123_456),
            ),
            ("1969-12-31 23:59:59", Some(-1_000_000)),
            ("infinity", None),
            ("", None),
        ] {
            assert_eq!(read_micros(text), expected, "{text}");
        }
        assert_eq!(read_days("1970-01-11"), Some(10));
        assert_eq!(
            in_utc("2024-02-29 12:30:45+02").unwrap(),
            "2024-02-29T10:30:45.000000Z"
        );
    }
}
