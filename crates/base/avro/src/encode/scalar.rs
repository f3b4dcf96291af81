//! Encodes the values that contain no other values.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use flotilla_json::{Node, NodeKind};

use super::{Notation, integer};
use crate::types::{Kind, Type};
use crate::{json, write};

/// `None` if the value does not fit the type.
pub(super) fn encode(
    out: &mut Vec<u8>,
    target: &Type,
    node: &Node<'_>,
    notation: Notation,
) -> Option<()> {
    match (&target.kind, &node.kind) {
        (Kind::Null, NodeKind::Null) => {}
        (Kind::Boolean, NodeKind::Boolean) => write::boolean(out, node.text == "true"),
        (Kind::Int, _) => write::int(out, node.text.parse().ok()?),
        (Kind::Long, _) => write::long(out, node.text.parse().ok()?),
        (_, NodeKind::Text) if notation == Notation::DefaultShape => {
            let is_text = matches!(
                target.kind,
                Kind::String | Kind::Bytes | Kind::Enum(_) | Kind::Fixed(_)
            );
            return is_text.then_some(());
        }
        (Kind::Float, NodeKind::Text) => {
            write::float(out, json::non_finite(&json::text(node)?)? as f32)
        }
        (Kind::Double, NodeKind::Text) => write::double(out, json::non_finite(&json::text(node)?)?),
        (Kind::Float, _) => {
            let value: f32 = node.text.parse().ok()?;
            if value.is_infinite() && notation == Notation::Message {
                return None;
            }
            write::float(out, value);
        }
        (Kind::Double, _) => write::double(out, node.text.parse().ok()?),
        (Kind::String, _) => write::string(out, &json::text(node)?),
        (Kind::Enum(enumeration), _) => {
            write::index(out, *enumeration.positions.get(&*json::text(node)?)?);
        }
        (Kind::Bytes, _) => write::bytes(out, &bytes(target, node, notation)?),
        (Kind::Fixed(fixed), _) => {
            let bytes = bytes(target, node, notation)?;
            let padding = fixed.size.checked_sub(bytes.len())?;
            if padding > 0 {
                if target.decimal.is_none() || notation != Notation::Message {
                    return None;
                }
                let sign = if *bytes.first()? >= 0x80 { 0xff } else { 0 };
                out.resize(out.len() + padding, sign);
            }
            out.extend_from_slice(&bytes);
        }
        _ => return None,
    }
    Some(())
}

/// Like [`encode`], for the other notations of an integer.
pub(super) fn encode_converted(out: &mut Vec<u8>, target: &Type, node: &Node<'_>) -> Option<()> {
    match target.kind {
        Kind::Int => write::int(out, integer::convert(target, node)?.try_into().ok()?),
        Kind::Long => write::long(out, integer::convert(target, node)?),
        _ => return None,
    }
    Some(())
}

fn bytes(target: &Type, node: &Node<'_>, notation: Notation) -> Option<Vec<u8>> {
    if notation != Notation::Message {
        return json::text(node)?
            .chars()
            .map(|c| u8::try_from(c).ok())
            .collect();
    }
    match (target.decimal, json::text(node)) {
        (Some(decimal), Some(text)) => decimal.parse(&text),
        (Some(decimal), None) => decimal.parse(node.text),
        (None, text) => STANDARD.decode(&*text?).ok(),
    }
}

/// The JSON that a type accepts, for an error.
pub(super) fn expectation(target: &Type) -> String {
    if let Some(decimal) = target.decimal {
        let whole_digits = decimal.precision - decimal.scale;
        let scale = decimal.scale;
        return format!(
            "a decimal with at most {whole_digits} digits before the point and {scale} after it"
        );
    }
    if let (Kind::Int | Kind::Long, Some(example)) = (&target.kind, integer::text_example(target)) {
        return format!("an integer, or a string like {example:?}");
    }
    match &target.kind {
        Kind::Null => "null".to_owned(),
        Kind::Boolean => "true or false".to_owned(),
        Kind::Int => "an integer of 32 bits".to_owned(),
        Kind::Long => "an integer of 64 bits".to_owned(),
        Kind::Float => "a floating-point number of 32 bits".to_owned(),
        Kind::Double => "a number".to_owned(),
        Kind::String => "a string".to_owned(),
        Kind::Bytes => "bytes in base64".to_owned(),
        Kind::Fixed(fixed) => format!("{} bytes in base64", fixed.size),
        Kind::Enum(_) => format!("a symbol of {}", target.kind.label()),
        Kind::Array(_) => "an array".to_owned(),
        Kind::Map(_) => "an object".to_owned(),
        Kind::Record(_) => format!("an object with the fields of {}", target.kind.label()),
        Kind::Union(_) => "a branch of the union".to_owned(),
    }
}
