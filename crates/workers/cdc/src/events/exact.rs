//! Values as JSON without any loss.

use flotilla_postgres::{TypeDefinition, TypeKind};

use super::array::{ArrayItem, ArrayItems};
use super::hstore::write_hstore;
use super::json::{Separator, write_base64, write_boolean, write_escaped, write_text};
use super::time::{Day, Moment};
use super::value::{ValueError, read_bytea};

/// How the values of a type are written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ExactType {
    /// As PostgreSQL writes them.
    Text,
    Integer,
    Float,
    Boolean,
    Json,
    Date,
    /// `timestamp` and `timestamptz`.
    Moment,
    ZonedTime,
    Bytes,
    Hstore,
    Array {
        element: Box<ExactType>,
        delimiter: char,
    },
}

impl ExactType {
    /// Types that JSON has no form for are strings, also `numeric`, which most readers of JSON would round.
    pub(super) fn of(definition: &TypeDefinition) -> Self {
        match &definition.kind {
            TypeKind::Domain { base, .. } => Self::of(base),
            // These two are arrays only in the catalog.
            TypeKind::Array { .. }
                if matches!(definition.name.as_str(), "int2vector" | "oidvector") =>
            {
                Self::Text
            }
            TypeKind::Array { element, delimiter } => Self::Array {
                delimiter: *delimiter,
                element: Box::new(Self::of(element)),
            },
            TypeKind::Base if definition.schema == "pg_catalog" => match definition.name.as_str() {
                "int2" | "int4" | "int8" | "oid" => Self::Integer,
                "float4" | "float8" => Self::Float,
                "bool" => Self::Boolean,
                "json" | "jsonb" => Self::Json,
                "date" => Self::Date,
                "timestamp" | "timestamptz" => Self::Moment,
                "timetz" => Self::ZonedTime,
                "bytea" => Self::Bytes,
                _ => Self::Text,
            },
            TypeKind::Base if definition.name == "hstore" => Self::Hstore,
            TypeKind::Base
            | TypeKind::Enum { .. }
            | TypeKind::Money { .. }
            | TypeKind::Range
            | TypeKind::Composite => Self::Text,
        }
    }

    pub(super) fn write(&self, text: &str, out: &mut Vec<u8>) -> Result<(), ValueError> {
        match self {
            Self::Text => write_text(text, out),
            Self::Integer => write_number(text, "integer", out)?,
            Self::Float if matches!(text, "NaN" | "Infinity" | "-Infinity") => {
                write_text(text, out)
            }
            Self::Float => write_number(text, "number", out)?,
            Self::Boolean if matches!(text, "t" | "f") => write_boolean(text == "t", out),
            Self::Boolean => return Err(ValueError::Invalid("boolean")),
            Self::Json => out.extend_from_slice(text.as_bytes()),
            Self::Date => write_date(text, out)?,
            Self::Moment => write_moment(text, out)?,
            Self::ZonedTime => {
                out.push(b'"');
                write_zoned(text, out);
                out.push(b'"');
            }
            Self::Bytes => write_base64(&read_bytea(text)?, out),
            Self::Hstore => write_hstore(text, out)?,
            Self::Array { element, delimiter } => write_array(text, element, *delimiter, out)?,
        }
        Ok(())
    }
}

/// PostgreSQL's numbers are also valid in JSON.
fn write_number(text: &str, what: &'static str, out: &mut Vec<u8>) -> Result<(), ValueError> {
    let is_number = |byte: u8| byte.is_ascii_digit() || matches!(byte, b'-' | b'+' | b'.' | b'e');
    if text.is_empty() || !text.bytes().all(is_number) {
        return Err(ValueError::Invalid(what));
    }
    out.extend_from_slice(text.as_bytes());
    Ok(())
}

fn write_date(text: &str, out: &mut Vec<u8>) -> Result<(), ValueError> {
    if has_usual_date(text) || text.ends_with("infinity") {
        write_text(text, out);
        return Ok(());
    }
    let day = Day::parse(text)?;
    out.push(b'"');
    day.write(out);
    out.push(b'"');
    Ok(())
}

/// As in ISO 8601, with a zone only if the type has one.
fn write_moment(text: &str, out: &mut Vec<u8>) -> Result<(), ValueError> {
    out.push(b'"');
    if text.ends_with("infinity") {
        write_escaped(text, out);
    } else if has_usual_date(text) && text.as_bytes().get(10) == Some(&b' ') {
        out.extend_from_slice(&text.as_bytes()[..10]);
        out.push(b'T');
        write_zoned(&text[11..], out);
    } else {
        let Moment::At(day, _) = Moment::parse(text)? else {
            return Err(ValueError::Invalid("timestamp"));
        };
        day.write(out);
        out.push(b'T');
        let time = text.split(' ').nth(1).unwrap_or_default();
        write_zoned(time, out);
    }
    out.push(b'"');
    Ok(())
}

/// Years after 9999 and before Christ look different in ISO 8601.
fn has_usual_date(text: &str) -> bool {
    text.is_char_boundary(10) && text.as_bytes().get(4) == Some(&b'-') && !text.ends_with(" BC")
}

/// PostgreSQL leaves out the minutes of a zone if they are zero.
fn write_zoned(time: &str, out: &mut Vec<u8>) {
    match time.rfind(['+', '-']) {
        Some(place) if &time[place..] == "+00" => {
            write_escaped(&time[..place], out);
            out.push(b'Z');
        }
        Some(place) if time.len() - place == 3 => {
            write_escaped(time, out);
            out.extend_from_slice(b":00");
        }
        _ => write_escaped(time, out),
    }
}

fn write_array(
    text: &str,
    element: &ExactType,
    delimiter: char,
    out: &mut Vec<u8>,
) -> Result<(), ValueError> {
    let mut items = ArrayItems::new(text, delimiter);
    let mut separator = Separator::default();
    while let Some(item) = items.next()? {
        if item != ArrayItem::Close {
            separator.write(out);
        }
        match item {
            ArrayItem::Open => {
                out.push(b'[');
                separator = Separator::default();
            }
            ArrayItem::Close => {
                out.push(b']');
                separator = Separator::after_item();
            }
            ArrayItem::Null => out.extend_from_slice(b"null"),
            ArrayItem::Element(text) => element.write(&text, out)?,
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn written(kind: &ExactType, text: &str) -> Value {
        let mut out = Vec::new();
        kind.write(text, &mut out).unwrap();
        serde_json::from_slice(&out).unwrap()
    }

    #[test]
    fn times_are_iso_8601_with_the_zone_of_their_type() {
        let known = [
            ("2024-02-29 12:30:45.123456", "2024-02-29T12:30:45.123456"),
            ("2024-02-29 10:30:45+00", "2024-02-29T10:30:45Z"),
            ("2024-02-29 10:30:45+05:30", "2024-02-29T10:30:45+05:30"),
            (
                "0044-03-15 10:30:45.5-07 BC",
                "-0043-03-15T10:30:45.5-07:00",
            ),
            ("12024-02-29 10:30:45", "+12024-02-29T10:30:45"),
            ("-infinity", "-infinity"),
        ];
        for (text, iso) in known {
            assert_eq!(written(&ExactType::Moment, text), iso);
        }
        assert_eq!(
            written(&ExactType::ZonedTime, "12:30:45.5+02"),
            "12:30:45.5+02:00"
        );
        assert_eq!(written(&ExactType::Date, "0044-03-15 BC"), "-0043-03-15");
        assert_eq!(written(&ExactType::Date, "2024-02-29"), "2024-02-29");
    }

    #[test]
    fn arrays_keep_their_dimensions_and_the_type_of_their_elements() {
        let array = |element| ExactType::Array {
            element: Box::new(element),
            delimiter: ',',
        };
        let integers = array(ExactType::Integer);
        assert_eq!(
            written(&integers, "{{1,NULL},{9223372036854775807,4}}"),
            json!([[1, null], [i64::MAX, 4]])
        );
        assert_eq!(written(&integers, "{}"), json!([]));
        assert_eq!(
            written(&array(ExactType::Json), r#"{"{\"a\": [1, 2]}",NULL}"#),
            json!([{"a": [1, 2]}, null])
        );
    }

    #[test]
    fn numbers_keep_all_their_digits() {
        let mut out = Vec::new();
        ExactType::Float.write("3.4028235e+38", &mut out).unwrap();
        assert_eq!(out, b"3.4028235e+38");
        assert_eq!(written(&ExactType::Float, "-Infinity"), "-Infinity");
        assert_eq!(
            ExactType::Integer.write("1;", &mut out),
            Err(ValueError::Invalid("integer"))
        );
    }
}
