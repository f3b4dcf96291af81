//! Payloads that are given as JSON values.

use axum::body::Bytes;
use flotilla_json::{check_readable, without_spaces};
use serde_json::value::RawValue;

/// Converts a JSON value to a payload. A string becomes its UTF-8 bytes, any other value its JSON text without white
/// space. The text is not printed again, because numbers could lose digits and objects their order.
///
/// Strings that are not valid Unicode, numbers beyond the range of floating-point numbers, and values with more than
/// 127 nested levels are refused, because most consumers could not read them.
pub(crate) fn payload_of(json: &RawValue) -> Result<Bytes, serde_json::Error> {
    let text = json.get();
    if text.starts_with('"') {
        return serde_json::from_str::<String>(text).map(Bytes::from);
    }
    check_readable(text)?;
    Ok(Bytes::from(without_spaces(text)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn payload(json: &str) -> Result<Bytes, serde_json::Error> {
        payload_of(serde_json::from_str(json)?)
    }

    #[test]
    fn payload_keeps_digits_key_order_and_duplicate_keys() {
        let json =
            r#" { "b c" : [ 1.0 , 12345678901234567890123 ] , "a\" \\" : " x " , "b c" : 1e2 } "#;
        let expected = r#"{"b c":[1.0,12345678901234567890123],"a\" \\":" x ","b c":1e2}"#;
        assert_eq!(payload(json).unwrap(), expected);
        assert_eq!(payload(r#" " x \u0041" "#).unwrap(), " x A");
    }

    #[test]
    fn deep_nesting_and_invalid_scalars_are_rejected() {
        let nested = |depth| format!("{}{}", "[".repeat(depth), "]".repeat(depth));
        assert!(payload(&nested(127)).is_ok());
        for depth in [128, 1_000_000] {
            assert!(payload(&nested(depth)).is_err(), "{depth} levels");
        }
        for json in [r#""\ud800""#, r#"{"\ud800":0}"#, "[1e999]"] {
            assert!(payload(json).is_err(), "{json}");
        }
    }
}
