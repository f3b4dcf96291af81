//! Finds equal targets in two schemas, independent of their names and of the references between them.
//!
//! Initially all targets are in one class. Then classes are split by the contents of their targets, where each link
//! is represented by the class of its target, until the number of classes no longer increases.

use std::collections::HashMap;
use std::fmt::Write;

use serde_json::Value;

use crate::document::{Document, linked};

/// The classes of the targets of both sides.
#[derive(Debug, Default)]
pub(super) struct Classes {
    pub(super) reader: Vec<usize>,
    pub(super) writer: Vec<usize>,
}

impl Classes {
    /// Returns `None` when `spend` refuses the next round.
    pub(super) fn of(
        reader: &Document,
        writer: &Document,
        mut spend: impl FnMut() -> bool,
    ) -> Option<Self> {
        let mut classes = Self {
            reader: vec![0; reader.targets.len()],
            writer: vec![0; writer.targets.len()],
        };
        let mut count = 1;
        loop {
            if !spend() {
                return None;
            }
            let mut known = HashMap::new();
            classes = Self {
                reader: refined(reader, &classes.reader, &mut known),
                writer: refined(writer, &classes.writer, &mut known),
            };
            if known.len() <= count {
                return Some(classes);
            }
            count = known.len();
        }
    }
}

fn refined(
    document: &Document,
    classes: &[usize],
    known: &mut HashMap<String, usize>,
) -> Vec<usize> {
    let targets = document.targets.iter();
    let refined = targets.map(|target| {
        let mut content = String::new();
        write_content(&mut content, &target.schema, classes);
        let next = known.len();
        *known.entry(content).or_insert(next)
    });
    refined.collect()
}

/// Writes a value in a canonical form, with links replaced by classes.
fn write_content(content: &mut String, value: &Value, classes: &[usize]) {
    if let Some(target) = linked(value) {
        // No JSON value has this form.
        let _ = write!(content, "#{}", classes[target]);
        return;
    }
    match value {
        Value::Array(items) => {
            content.push('[');
            for item in items {
                write_content(content, item, classes);
                content.push(',');
            }
            content.push(']');
        }
        Value::Object(members) => {
            let mut members: Vec<_> = members.iter().collect();
            members.sort_unstable_by_key(|(key, _)| *key);
            content.push('{');
            for (key, member) in members {
                let _ = write!(content, "{key:?}:");
                write_content(content, member, classes);
                content.push(',');
            }
            content.push('}');
        }
        scalar => {
            let _ = write!(content, "{scalar}");
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::Schema;

    fn schema(value: &Value) -> Schema {
        Schema::parse(&value.to_string()).unwrap()
    }

    #[test]
    fn types_are_distinguished_by_content_not_by_name() {
        let list = |name: &str, of: &str| {
            schema(&json!({
                "$ref": format!("#/$defs/{name}"),
                "$defs": {name: {"properties": {
                    "value": {"$ref": "#/$defs/value"}, "next": {"$ref": format!("#/$defs/{name}")},
                }}, "value": {"type": of}},
            }))
        };
        let numbers = list("a", "number");
        let classes =
            |other: &Schema| Classes::of(numbers.document(), other.document(), || true).unwrap();
        let same = classes(&list("b", "number"));
        assert_eq!(same.reader, same.writer);
        assert_eq!(same.reader.len(), 2);
        let different = classes(&list("a", "string"));
        assert!(
            different
                .reader
                .iter()
                .all(|class| !different.writer.contains(class))
        );
    }
}
