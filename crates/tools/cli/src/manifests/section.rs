//! A mapping whose known keys are removed one by one. The remaining keys are unknown.

use super::diagnostics::{Diagnostics, Position};
use super::node::{Key, Node, Value};

/// Prefix of keys that are ignored. They can define anchors, as in Compose files.
const EXTENSION: &str = "x-";
/// Minimum similarity of a name that an error suggests.
const SIMILARITY_MIN: f64 = 0.7;

/// A mapping of the file.
pub(super) struct Section {
    pub(super) position: Position,
    entries: Vec<(Key, Node)>,
}

impl Section {
    /// `None` if the node is not a mapping, which is also reported.
    pub(super) fn open(node: Node, what: &str, diagnostics: &mut Diagnostics) -> Option<Self> {
        let kind = node.kind();
        let position = node.position;
        match node.value {
            Value::Map(mut entries) => {
                entries.retain(|(key, _)| !key.name.starts_with(EXTENSION));
                Some(Self { position, entries })
            }
            _ => {
                diagnostics.add(
                    position,
                    format_args!("{what} must be a mapping, not {kind}"),
                );
                None
            }
        }
    }

    /// The value of a key, if it exists. A key without a value is an error, because the indentation may be wrong.
    pub(super) fn take(&mut self, name: &str, diagnostics: &mut Diagnostics) -> Option<Node> {
        let at = self.entries.iter().position(|(key, _)| key.name == name)?;
        let (key, node) = self.entries.remove(at);
        if matches!(node.value, Value::Null) {
            diagnostics.add(key.position, format_args!("{name} has no value"));
            return None;
        }
        Some(node)
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.entries.iter().any(|(key, _)| key.name == name)
    }

    /// A whole number in a range.
    pub(super) fn take_u32(
        &mut self,
        name: &str,
        range: std::ops::RangeInclusive<u32>,
        diagnostics: &mut Diagnostics,
    ) -> Option<u32> {
        let node = self.take(name, diagnostics)?;
        let number = node.to_u32().filter(|number| range.contains(number));
        if number.is_none() {
            let (first, last) = range.into_inner();
            let found = found(&node);
            let message =
                format_args!("{name} must be a number from {first} to {last}, not {found}");
            diagnostics.add(node.position, message);
        }
        number
    }

    /// A string value, parsed by `parse`, with its position.
    pub(super) fn take_text<T, E: std::fmt::Display>(
        &mut self,
        name: &str,
        parse: impl FnOnce(&str) -> Result<T, E>,
        diagnostics: &mut Diagnostics,
    ) -> Option<(T, Position)> {
        let node = self.take(name, diagnostics)?;
        let Some(text) = node.as_text() else {
            let kind = node.kind();
            let help = match node.to_scalar() {
                Some(_) => ": put it in quotes",
                None => "",
            };
            diagnostics.add(
                node.position,
                format_args!("{name} must be text, not {kind}{help}"),
            );
            return None;
        };
        match parse(text) {
            Ok(value) => Some((value, node.position)),
            Err(error) => {
                diagnostics.add(node.position, error);
                None
            }
        }
    }

    /// The remaining keys.
    pub(super) fn into_entries(self) -> Vec<(Key, Node)> {
        self.entries
    }

    /// Reports all remaining keys as unknown.
    pub(super) fn close<'a>(
        self,
        known: impl Iterator<Item = &'a str> + Clone,
        diagnostics: &mut Diagnostics,
    ) {
        for (key, _) in self.entries {
            add_unknown(&key, known.clone(), diagnostics);
        }
    }
}

/// Reports an unknown key and suggests the most similar known one.
pub(super) fn add_unknown<'a>(
    key: &Key,
    known: impl Iterator<Item = &'a str>,
    diagnostics: &mut Diagnostics,
) {
    let scored = known.map(|name| (strsim::jaro_winkler(&key.name, name), name));
    let nearest = scored
        .filter(|(score, _)| *score >= SIMILARITY_MIN)
        .max_by(|(left, _), (right, _)| left.total_cmp(right));
    let suggestion =
        nearest.map_or_else(String::new, |(_, name)| format!("; did you mean {name}?"));
    let message = format!("unknown key {}{suggestion}", key.name);
    diagnostics.add(key.position, message);
}

/// A value as error messages show it.
pub(super) fn found(node: &Node) -> String {
    match &node.value {
        Value::Text(text) => format!("{text:?}"),
        _ => node.to_typed().unwrap_or_else(|| node.kind().to_owned()),
    }
}
