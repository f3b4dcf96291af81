//! JSON as Java's Avro reads and writes it. Nothing here depends on the features of `serde_json`.

use std::borrow::Cow;
use std::collections::HashMap;
use std::fmt::Write;

use flotilla_json::{Node, NodeKind};

use crate::limits::AVRO_SCHEMA_DEPTH_MAX;

/// The members of an object. A repeated key has the position of its first value and the content of its last.
pub(crate) struct Object<'a>(Vec<(Cow<'a, str>, &'a Node<'a>)>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KeyOrder {
    AsWritten,
    Sorted,
}

impl<'a> Object<'a> {
    pub(crate) fn new(node: &'a Node<'a>) -> Option<Self> {
        let NodeKind::Object(written) = &node.kind else {
            return None;
        };
        let mut members = Vec::with_capacity(written.len());
        let mut positions = HashMap::new();
        for (key, value) in written {
            let key = content(key);
            let position = *positions.entry(key.clone()).or_insert(members.len());
            if position == members.len() {
                members.push((key, value));
            } else {
                members[position].1 = value;
            }
        }
        Some(Self(members))
    }

    pub(crate) fn members(&self) -> impl Iterator<Item = (&str, &'a Node<'a>)> {
        self.0.iter().map(|(key, value)| (&**key, *value))
    }

    pub(crate) fn get(&self, key: &str) -> Option<&'a Node<'a>> {
        let (_, value) = self.members().find(|(name, _)| *name == key)?;
        Some(value)
    }

    /// A member, if it is a string.
    pub(crate) fn text(&self, key: &str) -> Option<Cow<'a, str>> {
        text(self.get(key)?)
    }
}

pub(crate) fn text<'a>(node: &Node<'a>) -> Option<Cow<'a, str>> {
    matches!(node.kind, NodeKind::Text).then(|| content(node.text))
}

/// The content of a valid JSON string.
pub(crate) fn content(quoted: &str) -> Cow<'_, str> {
    if quoted.contains('\\') {
        return Cow::Owned(flotilla_json::unquoted(quoted));
    }
    Cow::Borrowed(&quoted[1..quoted.len() - 1])
}

/// Reads what [`compact`] has written.
pub(crate) fn reread(json: &str) -> Node<'_> {
    Node::scan(json, AVRO_SCHEMA_DEPTH_MAX).expect("this module has written the JSON")
}

/// The levels of objects and arrays.
pub(crate) fn depth(node: &Node<'_>) -> usize {
    match &node.kind {
        NodeKind::Array(items) => 1 + items.iter().map(depth).max().unwrap_or(0),
        NodeKind::Object(members) => {
            1 + members
                .iter()
                .map(|(_, value)| depth(value))
                .max()
                .unwrap_or(0)
        }
        _ => 0,
    }
}

/// The values in a document, without parsing it. An empty object or array counts twice.
pub(crate) fn value_count(json: &str) -> usize {
    let mut count = 1;
    let mut is_in_string = false;
    let mut bytes = json.bytes();
    while let Some(byte) = bytes.next() {
        match byte {
            b'"' => is_in_string = !is_in_string,
            b'\\' => _ = bytes.next(),
            b',' | b'[' | b'{' if !is_in_string => count += 1,
            _ => {}
        }
    }
    count
}

/// The start of a value, for an error.
pub(crate) fn excerpt(text: &str) -> String {
    const CHARACTERS_MAX: usize = 60;
    match text.char_indices().nth(CHARACTERS_MAX) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text.to_owned(),
    }
}

pub(crate) fn compact(node: &Node<'_>, order: KeyOrder) -> String {
    let mut out = String::new();
    write_value(&mut out, node, order);
    out
}

fn write_value(out: &mut String, node: &Node<'_>, order: KeyOrder) {
    if let Some(Object(mut members)) = Object::new(node) {
        if order == KeyOrder::Sorted {
            members.sort_by(|left, right| left.0.cmp(&right.0));
        }
        out.push('{');
        for (key, value) in members {
            write_key(out, &key);
            write_value(out, value, order);
        }
        out.push('}');
        return;
    }
    match &node.kind {
        NodeKind::Array(items) => {
            out.push('[');
            for item in items {
                separate(out);
                write_value(out, item, order);
            }
            out.push(']');
        }
        NodeKind::Text => write_string(out, &content(node.text)),
        NodeKind::Int32 if node.text == "-0" => out.push('0'),
        NodeKind::Double if node.text.contains(['.', 'e', 'E']) => match node.text.parse() {
            Ok(number) => out.push_str(&double(number)),
            Err(_) => out.push_str(node.text),
        },
        _ => out.push_str(node.text),
    }
}

/// Writes a comma, unless the object or array has just begun.
pub(crate) fn separate(out: &mut String) {
    if !out.ends_with(['{', '[']) {
        out.push(',');
    }
}

pub(crate) fn write_key(out: &mut String, key: &str) {
    separate(out);
    write_string(out, key);
    out.push(':');
}

pub(crate) fn write_string(out: &mut String, text: &str) {
    out.push('"');
    let mut start = 0;
    for (index, byte) in text.bytes().enumerate() {
        if byte >= b' ' && byte != b'"' && byte != b'\\' {
            continue;
        }
        out.push_str(&text[start..index]);
        start = index + 1;
        match byte {
            b'"' => out.push_str("\\\""),
            b'\\' => out.push_str("\\\\"),
            b'\n' => out.push_str("\\n"),
            b'\r' => out.push_str("\\r"),
            b'\t' => out.push_str("\\t"),
            0x08 => out.push_str("\\b"),
            0x0c => out.push_str("\\f"),
            _ => write!(out, "\\u{byte:04X}").expect("a string accepts every write"),
        }
    }
    out.push_str(&text[start..]);
    out.push('"');
}

/// A number in the notation of Java's `Double.toString`, or a string if it is not finite.
pub(crate) fn double(number: f64) -> String {
    if let Some(name) = non_finite_name(number) {
        return format!("\"{name}\"");
    }
    if number == 0.0 || (1e-3..1e7).contains(&number.abs()) {
        return format!("{number:?}");
    }
    let shortest = format!("{number:E}");
    if shortest.contains('.') {
        return shortest;
    }
    format!("{number:.1E}")
}

pub(crate) fn non_finite_name(number: f64) -> Option<&'static str> {
    if number.is_finite() {
        None
    } else if number.is_nan() {
        Some("NaN")
    } else if number > 0.0 {
        Some("Infinity")
    } else {
        Some("-Infinity")
    }
}

pub(crate) fn non_finite(name: &str) -> Option<f64> {
    match name {
        "NaN" => Some(f64::NAN),
        "Infinity" => Some(f64::INFINITY),
        "-Infinity" => Some(f64::NEG_INFINITY),
        _ => None,
    }
}
