//! The two forms of text that Kafka Connect has for values.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;

use crate::datum::{Datum, Value};
use crate::java;
use crate::scalar::Scalar;

/// What `StringConverter` writes, as in `Struct{id=1,name=pen}`. Bytes are Base64, where Java prints their address.
pub(crate) fn printed(datum: &Datum) -> String {
    if let Some(millis) = datum.millis() {
        return java::printed_time(millis);
    }
    match &datum.value {
        Value::Null => "null".to_owned(),
        Value::Scalar(scalar) => scalar_text(scalar),
        Value::Array(items) => format!("[{}]", join(items.iter().map(printed), ", ")),
        Value::Object(fields) => {
            let is_struct = datum.schema.is_some() && datum.has_fields();
            let fields = fields
                .iter()
                .filter(|field| !(is_struct && field.datum.is_null()));
            let fields = fields.map(|field| format!("{}={}", field.name, printed(&field.datum)));
            match is_struct {
                true => format!("Struct{{{}}}", join(fields, ",")),
                false => format!("{{{}}}", join(fields, ", ")),
            }
        }
        Value::Json(json) => json.clone(),
    }
}

/// The value of a header: text without quotes, and objects much like JSON.
pub(crate) fn header(datum: &Datum) -> Option<Bytes> {
    let text = match &datum.value {
        Value::Null => return None,
        Value::Scalar(scalar) if datum.millis().is_none() => scalar_text(scalar),
        _ => within_header(datum),
    };
    Some(text.into())
}

fn within_header(datum: &Datum) -> String {
    let quoted = |text: &str| format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""));
    if let Some(millis) = datum.millis() {
        return java::iso_time(millis);
    }
    match &datum.value {
        Value::Null => "null".to_owned(),
        Value::Scalar(scalar @ (Scalar::Text(_) | Scalar::Bytes(_))) => {
            quoted(&scalar_text(scalar))
        }
        Value::Scalar(scalar) => scalar_text(scalar),
        Value::Array(items) => format!("[{}]", join(items.iter().map(within_header), ",")),
        Value::Object(fields) => {
            let fields = fields.iter().map(|field| {
                let mut datum = field.datum.clone();
                datum.fill_default();
                format!("{}:{}", quoted(&field.name), within_header(&datum))
            });
            format!("{{{}}}", join(fields, ","))
        }
        Value::Json(json) => json.clone(),
    }
}

fn scalar_text(scalar: &Scalar) -> String {
    match scalar {
        Scalar::Boolean(flag) => flag.to_string(),
        Scalar::Integer(number) => number.to_string(),
        Scalar::Float32(number) => java::float(number),
        Scalar::Float64(number) => java::float(number),
        Scalar::Decimal(decimal) => decimal.to_string(),
        Scalar::Text(text) => text.clone(),
        Scalar::Bytes(bytes) => STANDARD.encode(bytes),
    }
}

fn join(parts: impl Iterator<Item = String>, separator: &str) -> String {
    parts.collect::<Vec<_>>().join(separator)
}
