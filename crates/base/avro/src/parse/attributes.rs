//! Reads the attributes of types and fields that contain no other types.

use std::collections::HashSet;

use flotilla_json::{Node, NodeKind};

use super::error::ParseError;
use crate::decimal::Decimal;
use crate::json::{self, KeyOrder, Object, excerpt};
use crate::limits::AVRO_NAME_BYTES_MAX;
use crate::name::{Name, is_identifier};
use crate::types::{Kind, Properties, Type};

/// Java drops these from every type that has no use for them.
const TYPE_ATTRIBUTES: [&str; 10] = [
    "aliases",
    "doc",
    "fields",
    "items",
    "name",
    "namespace",
    "size",
    "symbols",
    "type",
    "values",
];
const FIELD_ATTRIBUTES: [&str; 6] = ["aliases", "default", "doc", "name", "order", "type"];

pub(super) fn invalid(owner: &str, attribute: &'static str, expected: &'static str) -> ParseError {
    ParseError::Attribute {
        owner: owner.to_owned(),
        attribute,
        expected,
    }
}

pub(super) fn check_length(name: &str) -> Result<(), ParseError> {
    if name.len() > AVRO_NAME_BYTES_MAX {
        return Err(ParseError::NameTooLong(excerpt(name)));
    }
    Ok(())
}

pub(super) fn check_identifier(name: &str) -> Result<(), ParseError> {
    check_length(name)?;
    if !is_identifier(name) {
        return Err(ParseError::InvalidName(name.to_owned()));
    }
    Ok(())
}

/// The namespace can have any characters. Java checks it only since Avro 1.12, and registries hold older schemas.
pub(super) fn name(name: &str, namespace: &str) -> Result<Name, ParseError> {
    let name = Name::new(name, namespace);
    check_length(name.full())?;
    check_identifier(name.simple())?;
    Ok(name)
}

/// An array of strings.
pub(super) fn strings(node: &Node<'_>) -> Option<Vec<String>> {
    let NodeKind::Array(items) = &node.kind else {
        return None;
    };
    items
        .iter()
        .map(|item| json::text(item).map(String::from))
        .collect()
}

/// The aliases as they are written, each once.
pub(super) fn aliases(object: &Object<'_>, owner: &str) -> Result<Vec<String>, ParseError> {
    let Some(node) = object.get("aliases") else {
        return Ok(Vec::new());
    };
    let mut aliases =
        strings(node).ok_or_else(|| invalid(owner, "aliases", "an array of strings"))?;
    aliases.iter().try_for_each(|alias| check_length(alias))?;
    let mut known = HashSet::new();
    aliases.retain(|alias| known.insert(alias.clone()));
    Ok(aliases)
}

pub(super) fn order(field: &Object<'_>) -> Result<Option<&'static str>, ParseError> {
    let Some(node) = field.get("order") else {
        return Ok(None);
    };
    match json::text(node)
        .map(|text| text.to_ascii_lowercase())
        .as_deref()
    {
        Some("ascending") => Ok(None),
        Some("descending") => Ok(Some("descending")),
        Some("ignore") => Ok(Some("ignore")),
        _ => Err(invalid(
            "the field",
            "order",
            "ascending, descending or ignore",
        )),
    }
}

/// The default of a floating-point field may be a string, so that it can be NaN.
pub(super) fn default(field: &Object<'_>, kind: &Kind) -> Result<Option<String>, ParseError> {
    let Some(node) = field.get("default") else {
        return Ok(None);
    };
    let (Kind::Float | Kind::Double, Some(text)) = (kind, json::text(node)) else {
        return Ok(Some(json::compact(node, KeyOrder::AsWritten)));
    };
    let text = text.trim();
    let number = match text
        .strip_suffix(['d', 'D', 'f', 'F'])
        .unwrap_or(text)
        .parse()
    {
        Ok(number) if text.contains(|c: char| c.is_ascii_digit()) => Some(number),
        _ => json::non_finite(text.strip_prefix('+').unwrap_or(text)),
    };
    let number = number.ok_or_else(|| invalid("the field", "default", "a number"))?;
    Ok(Some(json::double(number)))
}

pub(super) fn field_properties(field: &Object<'_>) -> Properties {
    properties(field, |key| FIELD_ATTRIBUTES.contains(&key))
}

/// Completes a type with its properties and its logical type.
pub(super) fn annotate(kind: Kind, object: &Object<'_>) -> Type {
    let is_enum = matches!(kind, Kind::Enum(_));
    let is_reserved = |key: &str| TYPE_ATTRIBUTES.contains(&key) || (is_enum && key == "default");
    Type {
        decimal: decimal(&kind, object),
        properties: properties(object, is_reserved),
        wrapped: Box::default(),
        kind,
    }
}

fn properties(object: &Object<'_>, is_reserved: impl Fn(&str) -> bool) -> Properties {
    let others = object.members().filter(|(key, _)| !is_reserved(key));
    others
        .map(|(key, value)| (key.to_owned(), json::compact(value, KeyOrder::AsWritten)))
        .collect()
}

fn decimal(kind: &Kind, object: &Object<'_>) -> Option<Decimal> {
    let size = match kind {
        Kind::Bytes => None,
        Kind::Fixed(fixed) => Some(fixed.size),
        _ => return None,
    };
    if object.text("logicalType")? != "decimal" {
        return None;
    }
    let precision = object.get("precision")?.text.parse().ok()?;
    let scale = object
        .get("scale")
        .map_or("0", |node| node.text)
        .parse()
        .ok()?;
    Decimal::new(precision, scale, size)
}
