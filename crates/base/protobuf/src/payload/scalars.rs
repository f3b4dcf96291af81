//! Numbers, booleans, strings and bytes, to and from JSON.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use flotilla_json::{Node, NodeKind};

use crate::table::{Kind, Scalar};
use crate::wire::{Raw, unzigzag, zigzag};

const ANY_PADDING: GeneralPurpose = GeneralPurpose::new(
    &base64::alphabet::STANDARD,
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

/// Writes a value of a scalar kind. An enum is written as its number.
pub(super) fn write(out: &mut String, kind: Kind, value: Raw<'_>) {
    let bits = value.bits();
    let mut buffer = itoa::Buffer::new();
    match kind {
        Kind::Int32 | Kind::Sfixed32 | Kind::Enum(_) => out.push_str(buffer.format(bits as i32)),
        Kind::Int64 | Kind::Sfixed64 => out.push_str(buffer.format(bits as i64)),
        Kind::Uint32 | Kind::Fixed32 => out.push_str(buffer.format(bits as u32)),
        Kind::Uint64 | Kind::Fixed64 => out.push_str(buffer.format(bits)),
        Kind::Sint32 => out.push_str(buffer.format(unzigzag(u64::from(bits as u32)))),
        Kind::Sint64 => out.push_str(buffer.format(unzigzag(bits))),
        Kind::Bool => out.push_str(if bits == 0 { "false" } else { "true" }),
        Kind::Float => write_float(out, &format!("{:?}", f32::from_bits(bits as u32))),
        Kind::Double => write_float(out, &format!("{:?}", f64::from_bits(bits))),
        Kind::String => write_string(out, &String::from_utf8_lossy(value.bytes())),
        Kind::Bytes | Kind::Message(_) | Kind::Group(_) | Kind::Map(_) => {
            out.push('"');
            STANDARD.encode_string(value.bytes(), out);
            out.push('"');
        }
    }
}

pub(super) fn write_string(out: &mut String, text: &str) {
    if text
        .bytes()
        .any(|byte| byte < b' ' || byte == b'"' || byte == b'\\')
    {
        out.push_str(&flotilla_json::quoted(text));
    } else {
        out.extend(["\"", text, "\""]);
    }
}

fn write_float(out: &mut String, text: &str) {
    out.push_str(match text {
        "NaN" => "\"NaN\"",
        "inf" => "\"Infinity\"",
        "-inf" => "\"-Infinity\"",
        finite => finite,
    });
}

/// Reads a value of a scalar kind. A number can be in a string.
pub(super) fn read(kind: Kind, node: &Node<'_>) -> Option<Scalar> {
    let is_allowed = match node.kind {
        NodeKind::Text => kind != Kind::Bool,
        NodeKind::Boolean => kind == Kind::Bool,
        NodeKind::Int32 | NodeKind::Int64 | NodeKind::Double => kind.is_numeric(),
        _ => false,
    };
    match node.kind {
        _ if !is_allowed => None,
        NodeKind::Text => parse(kind, &node.unquoted()),
        _ => parse(kind, node.text),
    }
}

/// Reads a value of a scalar kind from text without quotes, such as the key of a map.
pub(super) fn parse(kind: Kind, text: &str) -> Option<Scalar> {
    let bits = match kind {
        Kind::Int32 | Kind::Sfixed32 | Kind::Enum(_) => i64::from(integer::<i32>(text)?) as u64,
        Kind::Int64 | Kind::Sfixed64 => integer::<i64>(text)? as u64,
        Kind::Uint32 | Kind::Fixed32 => integer::<u32>(text)?.into(),
        Kind::Uint64 | Kind::Fixed64 => integer::<u64>(text)?,
        Kind::Sint32 => zigzag(integer::<i32>(text)?.into()),
        Kind::Sint64 => zigzag(integer::<i64>(text)?),
        Kind::Bool => text.parse::<bool>().ok()?.into(),
        Kind::Float => {
            let value: f32 = text.parse().ok()?;
            (value.is_finite() || is_special(text)).then_some(value.to_bits().into())?
        }
        Kind::Double => {
            let value: f64 = text.parse().ok()?;
            (value.is_finite() || is_special(text)).then_some(value.to_bits())?
        }
        Kind::String => return Some(Scalar::Bytes(text.into())),
        Kind::Bytes => {
            let standard = text.replace('-', "+").replace('_', "/");
            return ANY_PADDING.decode(standard).ok().map(Scalar::Bytes);
        }
        Kind::Message(_) | Kind::Group(_) | Kind::Map(_) => return None,
    };
    Some(Scalar::Bits(bits))
}

/// What `read` takes, for an error.
pub(super) fn expectation(kind: Kind) -> &'static str {
    match kind {
        Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => "a signed 32-bit integer",
        Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => "a signed 64-bit integer",
        Kind::Uint32 | Kind::Fixed32 => "an unsigned 32-bit integer",
        Kind::Uint64 | Kind::Fixed64 => "an unsigned 64-bit integer",
        Kind::Float => "a number in the range of a float",
        Kind::Double => "a number",
        Kind::Bool => "true or false",
        Kind::String => "a string",
        Kind::Bytes => "a string in base64",
        Kind::Enum(_) => "the name or the number of an enum value",
        Kind::Message(_) | Kind::Group(_) | Kind::Map(_) => "an object",
    }
}

fn is_special(text: &str) -> bool {
    matches!(text, "NaN" | "Infinity" | "-Infinity")
}

/// Also takes `1.0` and `1e3`, if they are exactly an integer.
fn integer<T: TryFrom<i128>>(text: &str) -> Option<T> {
    if let Ok(value) = text.parse::<i128>() {
        return value.try_into().ok();
    }
    let (number, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let fraction = fraction.trim_end_matches('0');
    if whole.is_empty() {
        return None;
    }
    let digits: i128 = format!("{whole}{fraction}").parse().ok()?;
    let exponent = exponent
        .parse::<i32>()
        .ok()?
        .checked_sub(fraction.len().try_into().ok()?)?;
    let power = 10_i128.checked_pow(exponent.unsigned_abs())?;
    let value = if exponent >= 0 {
        digits.checked_mul(power)?
    } else {
        (digits % power == 0).then_some(digits / power)?
    };
    value.try_into().ok()
}
