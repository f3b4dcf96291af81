//! Numbers and times as Java writes them, in UTC.

use std::fmt::LowerExp;

const MILLIS_PER_DAY: i64 = 86_400_000;
/// The days from 1970 to the first day of the Gregorian calendar. Java uses the Julian one before it.
const GREGORIAN_START: i64 = -141_427;
const WEEKDAYS: [&str; 7] = ["Thu", "Fri", "Sat", "Sun", "Mon", "Tue", "Wed"];
const MONTHS: [&str; 12] = [
    "Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec",
];

/// As in `0.001`, `100.0` and `1.0E7`.
pub(crate) fn float(number: impl LowerExp) -> String {
    let text = format!("{number:e}");
    let Some((mantissa, exponent)) = text.split_once('e') else {
        return text.replace("inf", "Infinity");
    };
    let sign = if mantissa.starts_with('-') { "-" } else { "" };
    let digits = mantissa.replace(['-', '.'], "");
    let with_point = |place: usize| {
        let digits = format!("{digits:0<width$}", width = place + 1);
        format!("{sign}{}.{}", &digits[..place], &digits[place..])
    };
    match exponent.parse::<i32>().unwrap_or_default() {
        exponent @ -3..0 => {
            let zeros = "0".repeat(exponent.unsigned_abs() as usize - 1);
            format!("{sign}0.{zeros}{digits}")
        }
        exponent @ 0..7 => with_point(exponent as usize + 1),
        exponent => format!("{}E{exponent}", with_point(1)),
    }
}

/// As Kafka Connect writes it in headers and casts. It chooses the form by the value, and not by the type.
pub(crate) fn iso_time(millis: i64) -> String {
    let time = format!("{}.{:03}Z", clock(millis), millis.rem_euclid(1000));
    if millis < MILLIS_PER_DAY {
        return time;
    }
    let (year, month, day) = date(millis.div_euclid(MILLIS_PER_DAY));
    let date = format!("{year:04}-{month:02}-{day:02}");
    match millis % MILLIS_PER_DAY {
        0 => date,
        _ => format!("{date}T{time}"),
    }
}

/// As in `Thu Feb 29 12:30:45 UTC 2024`.
pub(crate) fn printed_time(millis: i64) -> String {
    let days = millis.div_euclid(MILLIS_PER_DAY);
    let (year, month, day) = date(days);
    let (weekday, month) = (WEEKDAYS[days.rem_euclid(7) as usize], MONTHS[month - 1]);
    format!("{weekday} {month} {day:02} {} UTC {year}", clock(millis))
}

fn clock(millis: i64) -> String {
    let seconds = millis.rem_euclid(MILLIS_PER_DAY) / 1000;
    format!(
        "{:02}:{:02}:{:02}",
        seconds / 3600,
        seconds / 60 % 60,
        seconds % 60
    )
}

/// The year of its era, the month and the day.
fn date(days: i64) -> (i64, usize, i64) {
    // Years are counted from March of year 0, so that the leap day is their last one.
    let mut since_march = days + 719_470;
    if days >= GREGORIAN_START {
        // The leap days that the Gregorian calendar leaves out.
        let centuries = (4 * (days + 719_468) + 3) / 146_097;
        since_march += centuries - centuries / 4 - 2;
    }
    let year = (4 * since_march + 3).div_euclid(1461);
    let day_of_year = since_march - (1461 * year).div_euclid(4);
    let month = (5 * day_of_year + 2) / 153;
    let day = day_of_year - (153 * month + 2) / 5 + 1;
    let year = year + i64::from(month >= 10);
    let year = if year > 0 { year } else { 1 - year };
    (year, (month as usize + 2) % 12 + 1, day)
}
