//! `MaskField`: replaces values with the empty value of their type, or with a constant.

use std::collections::BTreeSet;

use crate::datum::{Datum, Value};
use crate::decimal::Decimal;
use crate::error::TransformError;
use crate::fields::Fields;
use crate::scalar::Scalar;
use crate::schema::Kind;

pub(super) fn mask(
    mut fields: Fields,
    names: &BTreeSet<String>,
    replacement: Option<&str>,
) -> Result<Datum, TransformError> {
    fields.add_missing(names.iter());
    for field in &mut fields.list {
        if !names.contains(&*field.name) || field.datum.is_null() {
            continue;
        }
        let (masked, reason) = match replacement {
            None => (empty(&field.datum), "values of its type cannot be masked"),
            Some(text) => (
                replaced(&field.datum, text),
                "the replacement does not fit its type",
            ),
        };
        let failed = || TransformError::new(format!("field `{}`: {reason}", field.name));
        field.datum.value = masked.ok_or_else(failed)?;
    }
    Ok(fields.into_same())
}

fn empty(datum: &Datum) -> Option<Value> {
    let scalar = match &datum.value {
        Value::Scalar(Scalar::Boolean(_)) => Scalar::Boolean(false),
        Value::Scalar(Scalar::Integer(_)) => Scalar::Integer(0),
        Value::Scalar(Scalar::Float32(_)) => Scalar::Float32(0.0),
        Value::Scalar(Scalar::Decimal(_)) => Scalar::Decimal(Decimal::parse("0")?),
        Value::Scalar(Scalar::Text(_)) => Scalar::Text(String::new()),
        Value::Null | Value::Scalar(Scalar::Bytes(_)) => return None,
        Value::Object(_) if datum.schema.is_some() && datum.has_fields() => return None,
        Value::Object(_) => return Some(Value::Object(Vec::new())),
        Value::Array(_) => return Some(Value::Array(Vec::new())),
        Value::Json(json) if json.starts_with('{') => return Some(Value::Object(Vec::new())),
        Value::Json(json) if json.starts_with('[') => return Some(Value::Array(Vec::new())),
        Value::Scalar(Scalar::Float64(_)) | Value::Json(_) => Scalar::Float64(0.0),
    };
    Some(Value::Scalar(scalar))
}

fn replaced(datum: &Datum, text: &str) -> Option<Value> {
    let number = || Decimal::parse(text);
    let scalar = match &datum.value {
        Value::Scalar(Scalar::Text(_)) => Scalar::Text(text.to_owned()),
        Value::Scalar(Scalar::Integer(_)) if datum.millis().is_none() => {
            let kind = datum
                .schema
                .as_ref()
                .map_or(&Kind::Int64, |schema| &schema.kind);
            Scalar::Integer(super::cast::narrowed(number()?.to_integer(), kind))
        }
        Value::Scalar(Scalar::Decimal(_)) => Scalar::Decimal(number()?),
        Value::Scalar(Scalar::Float32(_)) => Scalar::Float32(text.parse().ok()?),
        Value::Json(json) if json.starts_with(['{', '[']) => return None,
        Value::Scalar(Scalar::Float64(_)) | Value::Json(_) => Scalar::Float64(text.parse().ok()?),
        _ => return None,
    };
    Some(Value::Scalar(scalar))
}
