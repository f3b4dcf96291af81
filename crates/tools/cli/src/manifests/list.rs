//! Lists of topics, subscriptions and connectors, whose names are unique.

use std::collections::BTreeMap;

use flotilla_types::limits::MANIFEST_TOPICS_MAX;

use super::diagnostics::{Diagnostics, Position};
use super::node::{Node, Value};
use super::section::Section;

/// An item of a list.
pub(super) struct Named<T> {
    pub(super) name: String,
    /// The position of its name.
    pub(super) position: Position,
    pub(super) item: T,
}

/// Reads a list of mappings. `kind` is the singular for error messages: `topic`.
pub(super) fn read<T>(
    node: Node,
    kind: &str,
    diagnostics: &mut Diagnostics,
    mut read_one: impl FnMut(Section, &mut Diagnostics) -> Option<Named<T>>,
) -> Vec<T> {
    let (position, found) = (node.position, node.kind());
    let Value::List(items) = node.value else {
        diagnostics.add(
            position,
            format_args!("{kind}s must be a list, not {found}"),
        );
        return Vec::new();
    };
    if items.len() > MANIFEST_TOPICS_MAX {
        let count = items.len();
        let message =
            format!("the file has {count} {kind}s, but the limit is {MANIFEST_TOPICS_MAX}");
        diagnostics.add(position, message);
        return Vec::new();
    }
    let mut seen = BTreeMap::<String, Position>::new();
    let mut read = Vec::with_capacity(items.len());
    for item in items {
        let section = Section::open(item, &format!("a {kind}"), diagnostics);
        let Some(named) = section.and_then(|section| read_one(section, diagnostics)) else {
            continue;
        };
        let Named {
            name,
            position,
            item,
        } = named;
        if let Some(first) = seen.get(&name) {
            let line = first.line;
            let message = format!("duplicate {kind} {name}: the first one is in line {line}");
            diagnostics.add(position, message);
            continue;
        }
        seen.insert(name, position);
        read.push(item);
    }
    read
}
