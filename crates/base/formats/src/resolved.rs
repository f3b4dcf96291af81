//! The form in which schemas are compared for equality.

use std::collections::HashMap;

use flotilla_schema::limits::SUBJECT_SCHEMA_BYTES_MAX;
use serde_json::Value;

/// Maximum nesting depth of a JSON Schema with its references written out.
const DEPTH_MAX: usize = 128;

/// Two schemas of one type are equal if these texts are, and the references that the texts leave out are equal too.
#[derive(Debug, PartialEq, Eq)]
pub struct ResolvedForm {
    pub text: String,
    /// Whether the text has all that the schema takes from its references.
    pub includes_references: bool,
}

/// Replaces each `{"$ref": NAME}` of a JSON Schema by the reference with that name, and sorts the keys. `None` if a reference is
/// used in another way, or if the result is too large.
pub(crate) fn inline_json(text: &str, references: &[(&str, &str)]) -> Option<String> {
    let mut schema = serde_json::from_str(text).ok()?;
    let mut inliner = Inliner {
        references: references.iter().copied().collect(),
        bytes_left: SUBJECT_SCHEMA_BYTES_MAX,
    };
    inliner.inline(&mut schema, Origin::Root, 0)?;
    schema.sort_all_objects();
    Some(schema.to_string())
}

struct Inliner<'a> {
    references: HashMap<&'a str, &'a str>,
    bytes_left: usize,
}

/// The document that a value is from.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Origin {
    Root,
    Reference,
}

impl Inliner<'_> {
    fn inline(&mut self, value: &mut Value, origin: Origin, depth: usize) -> Option<()> {
        if depth > DEPTH_MAX {
            return None;
        }
        let members = match value {
            Value::Array(items) => {
                let mut items = items.iter_mut();
                return items.try_for_each(|item| self.inline(item, origin, depth + 1));
            }
            Value::Object(members) => members,
            _ => return Some(()),
        };
        for keyword in ["$ref", "$dynamicRef", "$recursiveRef"] {
            let Some(Value::String(target)) = members.get(keyword) else {
                continue;
            };
            // In another document, a fragment would have another target.
            if origin == Origin::Root && target.starts_with('#') {
                continue;
            }
            if members.len() > 1 {
                return None;
            }
            let text = *self.references.get(target.as_str())?;
            self.bytes_left = self.bytes_left.checked_sub(text.len())?;
            *value = serde_json::from_str(text).ok()?;
            return self.inline(value, Origin::Reference, depth + 1);
        }
        let mut members = members.values_mut();
        members.try_for_each(|member| self.inline(member, origin, depth + 1))
    }
}
