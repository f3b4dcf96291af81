//! The other notations of an integer in JSON: a number such as `12.0`, and the text of a timestamp or a date.

use chrono::{DateTime, NaiveDate, NaiveDateTime};
use flotilla_json::Node;
use num_bigint::BigInt;

use crate::decimal::Decimal;
use crate::json;
use crate::types::Type;

const NANOS_PER_SECOND: i64 = 1_000_000_000;
/// Has room for every integer of 64 bits.
const WHOLE_NUMBER: Decimal = Decimal {
    precision: 19,
    scale: 0,
};

/// `None` if the value has no such notation, or would have to be rounded.
pub(super) fn convert(target: &Type, node: &Node<'_>) -> Option<i64> {
    let Some(text) = json::text(node) else {
        let bytes = WHOLE_NUMBER.parse(node.text)?;
        return BigInt::from_signed_bytes_be(&bytes).try_into().ok();
    };
    let logical_type = target.logical_type()?;
    if logical_type == "date" {
        let date: NaiveDate = text.parse().ok()?;
        return Some((date - DateTime::UNIX_EPOCH.date_naive()).num_days());
    }
    let (kind, unit) = logical_type.rsplit_once('-')?;
    let time = match kind {
        "timestamp" => DateTime::parse_from_rfc3339(&text).ok()?.to_utc(),
        "local-timestamp" => text.parse::<NaiveDateTime>().ok()?.and_utc(),
        _ => return None,
    };
    let unit_nanos = match unit {
        "millis" => 1_000_000,
        "micros" => 1_000,
        "nanos" => 1,
        _ => return None,
    };
    let nanos = i64::from(time.timestamp_subsec_nanos());
    if nanos % unit_nanos != 0 {
        return None;
    }
    let whole = time
        .timestamp()
        .checked_mul(NANOS_PER_SECOND / unit_nanos)?;
    whole.checked_add(nanos / unit_nanos)
}

/// A text that [`convert`] accepts for the type, if there is one.
pub(super) fn text_example(target: &Type) -> Option<&'static str> {
    match target.logical_type()? {
        "date" => Some("2024-05-17"),
        "timestamp-millis" => Some("2024-05-17T08:30:00.123Z"),
        "timestamp-micros" => Some("2024-05-17T08:30:00.123456Z"),
        "timestamp-nanos" => Some("2024-05-17T08:30:00.123456789Z"),
        "local-timestamp-millis" => Some("2024-05-17T08:30:00.123"),
        "local-timestamp-micros" => Some("2024-05-17T08:30:00.123456"),
        "local-timestamp-nanos" => Some("2024-05-17T08:30:00.123456789"),
        _ => None,
    }
}
