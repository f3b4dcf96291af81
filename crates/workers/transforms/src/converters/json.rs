//! Writes what Kafka Connect's `JsonConverter` writes.

use std::fmt::Write as _;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use crate::datum::{Datum, Value};
use crate::error::TransformError;
use crate::java;
use crate::scalar::Scalar;
use crate::schema::{Description, Kind, Schema};

pub(super) fn document(
    datum: &Datum,
    has_schema: bool,
    null_is_default: bool,
) -> Result<String, TransformError> {
    let is_required = datum
        .schema
        .as_ref()
        .is_some_and(|schema| !schema.is_optional);
    if is_required && datum.is_null() && !(null_is_default && datum.default_value().is_some()) {
        return Err(TransformError::new(
            "it is null, but its schema requires a value",
        ));
    }
    let mut out = String::with_capacity(256);
    if has_schema {
        out.push_str("{\"schema\":");
        out.push_str(datum.schema.as_deref().map_or("null", schema_json));
        out.push_str(",\"payload\":");
    }
    write_datum(datum, null_is_default, &mut out)?;
    if has_schema {
        out.push('}');
    }
    Ok(out)
}

fn write_datum(
    datum: &Datum,
    null_is_default: bool,
    out: &mut String,
) -> Result<(), TransformError> {
    match &datum.value {
        Value::Null => match datum.default_value().filter(|_| null_is_default) {
            Some(default) => write_scalar(default, out),
            None => out.push_str("null"),
        },
        Value::Scalar(scalar) => {
            if let Scalar::Decimal(decimal) = scalar
                && let Some(scale) = datum.schema.as_deref().and_then(Schema::scale)
                && scale != decimal.scale
            {
                return Err(TransformError::new(format!(
                    "the decimal needs {scale} digits after the point: give MaskField a replacement with as many"
                )));
            }
            write_scalar(scalar, out);
        }
        Value::Array(items) => {
            out.push('[');
            for (index, item) in items.iter().enumerate() {
                out.push_str(separator(index));
                write_datum(item, null_is_default, out)?;
            }
            out.push(']');
        }
        Value::Object(fields) => {
            out.push('{');
            for (index, field) in fields.iter().enumerate() {
                out.push_str(separator(index));
                write_text(&field.name, out);
                out.push(':');
                let written = write_datum(&field.datum, null_is_default, out);
                written.map_err(|error| error.within(format_args!("field `{}`", field.name)))?;
            }
            out.push('}');
        }
        Value::Json(json) => out.push_str(json),
    }
    Ok(())
}

fn write_scalar(scalar: &Scalar, out: &mut String) {
    match scalar {
        Scalar::Boolean(flag) => out.push_str(if *flag { "true" } else { "false" }),
        Scalar::Integer(number) => _ = write!(out, "{number}"),
        Scalar::Float32(number) if number.is_finite() => out.push_str(&java::float(number)),
        Scalar::Float64(number) if number.is_finite() => out.push_str(&java::float(number)),
        Scalar::Float32(number) => write_text(&java::float(number), out),
        Scalar::Float64(number) => write_text(&java::float(number), out),
        Scalar::Decimal(decimal) => write_base64(&decimal.unscaled, out),
        Scalar::Text(text) => write_text(text, out),
        Scalar::Bytes(bytes) => write_base64(bytes, out),
    }
}

fn write_base64(bytes: &[u8], out: &mut String) {
    out.push('"');
    STANDARD.encode_string(bytes, out);
    out.push('"');
}

fn write_text(text: &str, out: &mut String) {
    let is_special = |byte: u8| byte < b' ' || byte == b'"' || byte == b'\\';
    let mut rest = text;
    out.push('"');
    while let Some(place) = rest.bytes().position(is_special) {
        out.push_str(&rest[..place]);
        match rest.as_bytes()[place] {
            b'\n' => out.push_str("\\n"),
            b'\r' => out.push_str("\\r"),
            b'\t' => out.push_str("\\t"),
            0x08 => out.push_str("\\b"),
            0x0c => out.push_str("\\f"),
            byte @ (b'"' | b'\\') => out.extend(['\\', char::from(byte)]),
            byte => _ = write!(out, "\\u{byte:04X}"),
        }
        rest = &rest[place + 1..];
    }
    out.push_str(rest);
    out.push('"');
}

fn separator(index: usize) -> &'static str {
    if index == 0 { "" } else { "," }
}

fn schema_json(schema: &Schema) -> &str {
    schema.json.get_or_init(|| {
        let mut out = "{\"type\":".to_owned();
        write_kind(&schema.kind, &mut out);
        _ = write!(out, ",\"optional\":{}", schema.is_optional);
        write_description(&schema.description, &mut out);
        if let Some(default) = &schema.default {
            out.push_str(",\"default\":");
            write_scalar(default, &mut out);
        }
        out + "}"
    })
}

fn write_kind(kind: &Kind, out: &mut String) {
    let name = match kind {
        Kind::Int8 => "int8",
        Kind::Int16 => "int16",
        Kind::Int32 => "int32",
        Kind::Int64 => "int64",
        Kind::Float32 => "float",
        Kind::Float64 => "double",
        Kind::Boolean => "boolean",
        Kind::String => "string",
        Kind::Bytes => "bytes",
        Kind::Array(_) => "array",
        Kind::Map(_) => "map",
        Kind::Struct(_) => "struct",
    };
    write_text(name, out);
    match kind {
        Kind::Array(items) => out.extend([",\"items\":", schema_json(items)]),
        Kind::Map(values) => {
            let keys = ",\"keys\":{\"type\":\"string\",\"optional\":false}";
            out.extend([keys, ",\"values\":", schema_json(values)]);
        }
        Kind::Struct(fields) => {
            out.push_str(",\"fields\":[");
            for (index, (name, schema)) in fields.iter().enumerate() {
                let json = schema_json(schema);
                out.extend([separator(index), &json[..json.len() - 1], ",\"field\":"]);
                write_text(name, out);
                out.push('}');
            }
            out.push(']');
        }
        _ => {}
    }
}

fn write_description(description: &Description, out: &mut String) {
    if let Some(name) = &description.name {
        out.push_str(",\"name\":");
        write_text(name, out);
    }
    if let Some(version) = description.version {
        _ = write!(out, ",\"version\":{version}");
    }
    if let Some(doc) = &description.doc {
        out.push_str(",\"doc\":");
        write_text(doc, out);
    }
    if !description.parameters.is_empty() {
        out.push_str(",\"parameters\":{");
        for (index, (name, value)) in description.parameters.iter().enumerate() {
            out.push_str(separator(index));
            write_text(name, out);
            out.push(':');
            write_text(value, out);
        }
        out.push('}');
    }
}
