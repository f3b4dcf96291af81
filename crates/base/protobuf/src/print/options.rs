//! Options and their values as text.
//!
//! A descriptor does not record how an option was written, so each value has one form. The options of a
//! descriptor that no imported file declares have no name, and are left out.

use prost_reflect::{DynamicMessage, Kind, MapKey, Value};

use super::names::Names;

/// One `name = value` for each option. A value can have several lines.
pub(super) fn assignments(options: &DynamicMessage, names: &Names, scope: &str) -> Vec<String> {
    let mut assignments = Vec::new();
    let mut add = |name: &str, kind: Kind, value: &Value| {
        let values = value
            .as_list()
            .unwrap_or_else(|| std::slice::from_ref(value));
        for value in values {
            assignments.push(format!("{name} = {}", literal(&kind, value)));
        }
    };
    for (field, value) in options.fields() {
        add(field.name(), field.kind(), value);
    }
    for (extension, value) in options.extensions() {
        let name = format!("({})", names.qualified(scope, extension.full_name()));
        add(&name, extension.kind(), value);
    }
    assignments
}

/// The options after a field or an enum value, with the space before them.
pub(super) fn bracketed(assignments: &[String]) -> String {
    match assignments {
        [] => String::new(),
        [only] => format!(" [{only}]"),
        _ => format!(" {}", list('[', assignments, ']')),
    }
}

pub(super) fn literal(kind: &Kind, value: &Value) -> String {
    match value {
        Value::Bool(value) => value.to_string(),
        Value::I32(value) => value.to_string(),
        Value::I64(value) => value.to_string(),
        Value::U32(value) => value.to_string(),
        Value::U64(value) => value.to_string(),
        Value::F32(value) => format!("{value:?}").to_lowercase(),
        Value::F64(value) => format!("{value:?}").to_lowercase(),
        Value::String(text) => quoted(text),
        Value::Bytes(bytes) => format!("\"{}\"", bytes.escape_ascii()),
        Value::EnumNumber(number) => enum_literal(kind, *number),
        Value::Message(message) => message_literal(message),
        Value::List(values) => {
            let items: Vec<_> = values.iter().map(|value| literal(kind, value)).collect();
            list('[', &items, ']')
        }
        Value::Map(entries) => map_literal(kind, entries.iter().collect()),
    }
}

pub(super) fn quoted(text: &str) -> String {
    let mut quoted = String::from('"');
    for character in text.chars() {
        match u8::try_from(character) {
            Ok(byte) if byte.is_ascii() => quoted.extend(byte.escape_ascii().map(char::from)),
            _ => quoted.push(character),
        }
    }
    quoted + "\""
}

fn enum_literal(kind: &Kind, number: i32) -> String {
    match kind.as_enum().and_then(|values| values.get_value(number)) {
        Some(value) => value.name().to_owned(),
        None => number.to_string(),
    }
}

fn message_literal(message: &DynamicMessage) -> String {
    let mut items = Vec::new();
    for (field, value) in message.fields() {
        let kind = field.kind();
        let name = match &kind {
            Kind::Message(group) if field.is_group() => group.name(),
            _ => field.name(),
        };
        items.push(format!("{name}: {}", literal(&kind, value)));
    }
    for (extension, value) in message.extensions() {
        let value = literal(&extension.kind(), value);
        items.push(format!("[{}]: {value}", extension.full_name()));
    }
    list('{', &items, '}')
}

fn map_literal(kind: &Kind, mut entries: Vec<(&MapKey, &Value)>) -> String {
    let value_kind = match kind {
        Kind::Message(entry) => entry.map_entry_value_field().kind(),
        _ => kind.clone(),
    };
    entries.sort_by_key(|(key, _)| *key);
    let mut items = Vec::new();
    for (key, value) in entries {
        let key = format!("key: {}", literal(kind, &Value::from(key.clone())));
        let value = format!("value: {}", literal(&value_kind, value));
        items.push(list('{', &[key, value], '}'));
    }
    list('[', &items, ']')
}

/// One item on each line, indented.
fn list(open: char, items: &[String], close: char) -> String {
    if items.is_empty() {
        return format!("{open}{close}");
    }
    let lines = items.join(",\n").replace('\n', "\n  ");
    format!("{open}\n  {lines}\n{close}")
}
