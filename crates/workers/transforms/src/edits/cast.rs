//! `Cast`: converts values to other types, with Java's rules for numbers that do not fit.

use std::str::FromStr;
use std::sync::Arc;

use flotilla_cdc_config::{CastType, Casts};

use crate::converters::printed;
use crate::datum::{Datum, Value};
use crate::error::TransformError;
use crate::fields::Fields;
use crate::java;
use crate::scalar::Scalar;
use crate::schema::{Description, Kind, Schema};

pub(super) fn cast(
    datum: Datum,
    casts: &Casts,
    null_is_default: bool,
) -> Result<Datum, TransformError> {
    let casts = match casts {
        Casts::Fields(casts) => casts,
        Casts::Whole(target) => {
            let description = datum
                .schema
                .as_ref()
                .map(|schema| schema.description.clone());
            return cast_datum(&datum, *target, description.unwrap_or_default());
        }
    };
    let mut fields = Fields::of(datum)?.with_defaults(null_is_default);
    fields.add_missing(casts.keys());
    for field in &mut fields.list {
        if let Some(target) = casts.get(&*field.name) {
            let cast = cast_datum(&field.datum, *target, Description::default());
            field.datum =
                cast.map_err(|error| error.within(format_args!("field `{}`", field.name)))?;
        }
    }
    let is_optional = fields
        .schema
        .as_ref()
        .is_some_and(|schema| schema.is_optional);
    fields.into_datum(|schema| schema.optional(is_optional))
}

fn cast_datum(
    datum: &Datum,
    target: CastType,
    description: Description,
) -> Result<Datum, TransformError> {
    let kind = kind_of(target);
    let convert = |scalar: &Scalar| {
        let failed = || {
            let target = format!("{target:?}").to_lowercase();
            TransformError::new(format!("the value cannot be cast to {target}"))
        };
        cast_scalar(scalar, datum.schema.as_ref(), &kind).ok_or_else(failed)
    };
    let no_parts = || TransformError::new("structs, maps and arrays cannot be cast");
    let value = match &datum.value {
        Value::Null => Value::Null,
        Value::Scalar(scalar) => Value::Scalar(convert(scalar)?),
        Value::Json(json) => {
            let number = json.parse().map_err(|_| no_parts())?;
            Value::Scalar(convert(&Scalar::Float64(number))?)
        }
        Value::Array(_) | Value::Object(_) => return Err(no_parts()),
    };
    let Some(former) = &datum.schema else {
        return Ok(Datum::new(None, value));
    };
    let default = former.default.as_ref().map(convert).transpose()?;
    let schema = Schema::new(kind, description).optional(former.is_optional);
    Ok(Datum::new(Some(schema.with_default(default)), value))
}

fn kind_of(target: CastType) -> Kind {
    match target {
        CastType::Int8 => Kind::Int8,
        CastType::Int16 => Kind::Int16,
        CastType::Int32 => Kind::Int32,
        CastType::Int64 => Kind::Int64,
        CastType::Float32 => Kind::Float32,
        CastType::Float64 => Kind::Float64,
        CastType::Boolean => Kind::Boolean,
        CastType::String => Kind::String,
    }
}

fn cast_scalar(scalar: &Scalar, schema: Option<&Arc<Schema>>, kind: &Kind) -> Option<Scalar> {
    Some(match (kind, scalar) {
        (Kind::String, _) => {
            let datum = Datum {
                schema: schema.cloned(),
                value: Value::Scalar(scalar.clone()),
            };
            Scalar::Text(
                datum
                    .millis()
                    .map_or_else(|| printed(&datum), java::iso_time),
            )
        }
        (Kind::Boolean, Scalar::Text(text)) => Scalar::Boolean(text.eq_ignore_ascii_case("true")),
        (Kind::Boolean, _) => Scalar::Boolean(to_integer(scalar, &Kind::Int64)? != 0),
        (Kind::Float32, Scalar::Integer(number)) => Scalar::Float32(*number as f32),
        (Kind::Float32, Scalar::Text(text)) => Scalar::Float32(parse_float(text)?),
        (Kind::Float32, Scalar::Decimal(decimal)) => {
            Scalar::Float32(decimal.to_string().parse().ok()?)
        }
        (Kind::Float32, _) => Scalar::Float32(to_float(scalar)? as f32),
        (Kind::Float64, _) => Scalar::Float64(to_float(scalar)?),
        _ => Scalar::Integer(to_integer(scalar, kind)?),
    })
}

fn to_integer(scalar: &Scalar, kind: &Kind) -> Option<i64> {
    let number = match scalar {
        Scalar::Boolean(flag) => i64::from(*flag),
        Scalar::Integer(number) => *number,
        Scalar::Decimal(decimal) => decimal.to_integer(),
        // Java limits a float to 32 bits before it cuts it to fewer.
        Scalar::Float32(_) | Scalar::Float64(_) => match kind {
            Kind::Int64 => to_float(scalar)? as i64,
            _ => i64::from(to_float(scalar)? as i32),
        },
        Scalar::Text(text) => {
            let number = text.parse().ok();
            number.filter(|number| narrowed(*number, kind) == *number)?
        }
        Scalar::Bytes(_) => return None,
    };
    Some(narrowed(number, kind))
}

/// Keeps the lowest bits.
pub(super) fn narrowed(number: i64, kind: &Kind) -> i64 {
    match kind {
        Kind::Int8 => i64::from(number as i8),
        Kind::Int16 => i64::from(number as i16),
        Kind::Int32 => i64::from(number as i32),
        _ => number,
    }
}

fn to_float(scalar: &Scalar) -> Option<f64> {
    match scalar {
        Scalar::Boolean(flag) => Some(f64::from(*flag)),
        Scalar::Integer(number) => Some(*number as f64),
        Scalar::Float32(number) => Some(f64::from(*number)),
        Scalar::Float64(number) => Some(*number),
        Scalar::Decimal(decimal) => decimal.to_string().parse().ok(),
        Scalar::Text(text) => parse_float(text),
        Scalar::Bytes(_) => None,
    }
}

/// Java accepts spaces around the number and a letter for its type, but only one spelling of `NaN` and `Infinity`.
fn parse_float<F: FromStr>(text: &str) -> Option<F> {
    let text = text.trim_matches(|character| character <= ' ');
    if matches!(text.trim_start_matches(['+', '-']), "NaN" | "Infinity") {
        return text.parse().ok();
    }
    let number = text.strip_suffix(['d', 'D', 'f', 'F']).unwrap_or(text);
    let has_digits = number.contains(|character: char| character.is_ascii_digit());
    number.parse().ok().filter(|_| has_digits)
}
