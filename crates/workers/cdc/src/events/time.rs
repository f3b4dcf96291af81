//! Dates and times in PostgreSQL's ISO format, as in `0044-03-15 12:30:45.5+05:30 BC`.
//!
//! PostgreSQL's dates reach further than those of the usual libraries, so the arithmetic is here.

use super::json::write_padded;
use super::value::ValueError;

pub(crate) const MICROS_PER_DAY: i64 = 86_400_000_000;

/// A day, counted from 1970-01-01.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Day(pub(crate) i64);

/// A time of day with its zone, if it has one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct DayTime {
    /// Since midnight. PostgreSQL also allows 24:00.
    pub(crate) micros: i64,
    pub(crate) offset_seconds: Option<i64>,
}

/// A day and a time, or one of the two ends of all time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Moment {
    Infinity,
    NegativeInfinity,
    At(Day, DayTime),
}

impl Day {
    pub(crate) fn parse(text: &str) -> Result<Self, ValueError> {
        let invalid = ValueError::Invalid("date");
        let (date, is_before_christ) = split_era(text);
        let mut parts = date.splitn(3, '-').map(|part| part.parse::<i64>().ok());
        let mut part = || parts.next().flatten().ok_or(invalid);
        let (year, month, day) = (part()?, part()?, part()?);
        // PostgreSQL's last year has seven digits.
        if !(0..10_000_000).contains(&year)
            || !(1..=12).contains(&month)
            || !(1..=31).contains(&day)
        {
            return Err(invalid);
        }
        let year = if is_before_christ { 1 - year } else { year };
        Ok(Self(days_since_1970(year, month, day)))
    }

    /// As in `2024-02-29`. Other years than those with four digits have a sign.
    pub(crate) fn write(self, out: &mut Vec<u8>) {
        let (year, month, day) = date_of(self.0);
        if !(0..=9999).contains(&year) {
            out.push(if year < 0 { b'-' } else { b'+' });
        }
        write_padded(year.unsigned_abs(), 4, out);
        for part in [month, day] {
            out.push(b'-');
            write_padded(part.unsigned_abs(), 2, out);
        }
    }
}

impl DayTime {
    pub(crate) fn parse(text: &str) -> Result<Self, ValueError> {
        let invalid = ValueError::Invalid("time");
        let (time, zone) = match text.find(['+', '-']) {
            Some(place) => (&text[..place], Some(&text[place..])),
            None => (text, None),
        };
        let (time, fraction) = time.split_once('.').unwrap_or((time, ""));
        let seconds = read_seconds(time).ok_or(invalid)?;
        let micros = read_micros(fraction).ok_or(invalid)?;
        let offset_seconds = match zone.map(|zone| zone.split_at(1)) {
            Some(("-", zone)) => Some(-read_seconds(zone).ok_or(invalid)?),
            Some((_, zone)) => Some(read_seconds(zone).ok_or(invalid)?),
            None => None,
        };
        Ok(Self {
            micros: seconds * 1_000_000 + micros,
            offset_seconds,
        })
    }

    /// Writes the time, without its zone. `digits` are those of the fraction; `None` leaves out zeros at its end.
    pub(crate) fn write(self, digits: Option<usize>, out: &mut Vec<u8>) {
        let (seconds, micros) = (self.micros / 1_000_000, self.micros % 1_000_000);
        write_padded((seconds / 3600).unsigned_abs(), 2, out);
        for part in [seconds / 60 % 60, seconds % 60] {
            out.push(b':');
            write_padded(part.unsigned_abs(), 2, out);
        }
        if digits == Some(0) || (digits.is_none() && micros == 0) {
            return;
        }
        out.push(b'.');
        let start = out.len();
        write_padded(micros.unsigned_abs(), 6, out);
        match digits {
            Some(digits) => out.truncate(start + digits),
            None => while out.pop_if(|digit| *digit == b'0').is_some() {},
        }
    }
}

impl Moment {
    pub(crate) fn parse(text: &str) -> Result<Self, ValueError> {
        match text {
            "infinity" => return Ok(Self::Infinity),
            "-infinity" => return Ok(Self::NegativeInfinity),
            _ => {}
        }
        let (moment, is_before_christ) = split_era(text);
        let (date, time) = moment
            .split_once(' ')
            .ok_or(ValueError::Invalid("timestamp"))?;
        let day = if is_before_christ {
            Day::parse(&format!("{date} BC"))
        } else {
            Day::parse(date)
        };
        Ok(Self::At(day?, DayTime::parse(time)?))
    }

    /// The same moment in UTC.
    pub(crate) fn in_utc(self) -> Self {
        let Self::At(Day(day), time) = self else {
            return self;
        };
        let micros = time.micros - time.offset_seconds.unwrap_or(0) * 1_000_000;
        let time = DayTime {
            micros: micros.rem_euclid(MICROS_PER_DAY),
            offset_seconds: Some(0),
        };
        Self::At(Day(day + micros.div_euclid(MICROS_PER_DAY)), time)
    }
}

/// The text without the mark of years before Christ, and whether it had that.
fn split_era(text: &str) -> (&str, bool) {
    match text.strip_suffix(" BC") {
        Some(text) => (text, true),
        None => (text, false),
    }
}

/// The microseconds of up to six digits after the decimal point.
pub(super) fn read_micros(fraction: &str) -> Option<i64> {
    if fraction.len() > 6 || !fraction.bytes().all(|digit| digit.is_ascii_digit()) {
        return None;
    }
    let digits = fraction.bytes().chain(std::iter::repeat(b'0')).take(6);
    Some(digits.fold(0, |micros, digit| micros * 10 + i64::from(digit - b'0')))
}

/// The seconds of `05`, `05:30` or `05:30:15`.
fn read_seconds(text: &str) -> Option<i64> {
    let mut seconds = 0;
    let mut unit = 3600;
    for part in text.split(':') {
        let is_valid =
            part.len() == 2 && part.bytes().all(|digit| digit.is_ascii_digit()) && unit > 0;
        seconds += part.parse::<i64>().ok().filter(|_| is_valid)? * unit;
        unit /= 60;
    }
    Some(seconds)
}

const DAYS_PER_ERA: i64 = 146_097;
/// From 0000-03-01 to 1970-01-01.
const DAYS_TO_1970: i64 = 719_468;

/// Counts years from March, so that the leap day is the last one, and in eras of 400 years, which are all equally long.
fn days_since_1970(year: i64, month: i64, day: i64) -> i64 {
    let year = if month <= 2 { year - 1 } else { year };
    let (era, year) = (year.div_euclid(400), year.rem_euclid(400));
    let month = (month + 9) % 12;
    let day_of_year = (153 * month + 2) / 5 + day - 1;
    let day_of_era = year * 365 + year / 4 - year / 100 + day_of_year;
    era * DAYS_PER_ERA + day_of_era - DAYS_TO_1970
}

/// The year, the month and the day.
fn date_of(days: i64) -> (i64, i64, i64) {
    let days = days + DAYS_TO_1970;
    let (era, day) = (days.div_euclid(DAYS_PER_ERA), days.rem_euclid(DAYS_PER_ERA));
    let year = (day - day / 1460 + day / 36_524 - day / 146_096) / 365;
    let day_of_year = day - (365 * year + year / 4 - year / 100);
    let month = (5 * day_of_year + 2) / 153;
    let day = day_of_year - (153 * month + 2) / 5 + 1;
    let month = (month + 2) % 12 + 1;
    let year = if month <= 2 { year + 1 } else { year };
    (era * 400 + year, month, day)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn text(write: impl FnOnce(&mut Vec<u8>)) -> String {
        let mut out = Vec::new();
        write(&mut out);
        String::from_utf8(out).unwrap()
    }

    proptest! {
        #[test]
        fn dates_round_trip(day in -2_000_000_i64..2_900_000) {
            let written = text(|out| Day(day).write(out));
            if !written.starts_with(['-', '+']) && !written.starts_with("0000") {
                prop_assert_eq!(Day::parse(&written), Ok(Day(day)));
            }
            let (year, month, of_month) = date_of(day);
            prop_assert_eq!(days_since_1970(year, month, of_month), day);
        }

        #[test]
        fn times_round_trip(micros in 0..=MICROS_PER_DAY) {
            let time = DayTime { micros, offset_seconds: None };
            prop_assert_eq!(DayTime::parse(&text(|out| time.write(None, out))), Ok(time));
            prop_assert_eq!(DayTime::parse(&text(|out| time.write(Some(6), out))), Ok(time));
        }

        #[test]
        fn arbitrary_input_causes_no_panic(wrong in "[-+:. 0-9BCinfty]{0,30}") {
            let _ = (Moment::parse(&wrong), Day::parse(&wrong), DayTime::parse(&wrong));
        }
    }

    #[test]
    fn known_dates_are_exact() {
        let known = [
            ("1970-01-01", 0, "1970-01-01"),
            ("2024-02-29", 19_782, "2024-02-29"),
            ("5877611-06-21", 2_146_033_979, "+5877611-06-21"),
            ("0001-01-01", -719_162, "0001-01-01"),
            ("0001-12-31 BC", -719_163, "0000-12-31"),
            ("0044-03-15 BC", -735_160, "-0043-03-15"),
        ];
        for (date, day, written) in known {
            assert_eq!(Day::parse(date), Ok(Day(day)), "{date}");
            assert_eq!(text(|out| Day(day).write(out)), written);
        }
    }

    #[test]
    fn zone_conversion_can_change_the_date() {
        let moment = Moment::parse("2024-02-29 23:30:00.5-05:30")
            .unwrap()
            .in_utc();
        let Moment::At(day, time) = moment else {
            panic!("{moment:?}")
        };
        assert_eq!(text(|out| day.write(out)), "2024-03-01");
        assert_eq!(text(|out| time.write(Some(3), out)), "05:00:00.500");
        assert_eq!(
            Moment::parse("-infinity").unwrap().in_utc(),
            Moment::NegativeInfinity
        );
    }
}
