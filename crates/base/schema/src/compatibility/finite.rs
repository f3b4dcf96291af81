//! Compares writers with a finite number of values: each value is validated with the schema of the reader.

use serde_json::Value;

use super::judge::{Judge, has_key};
use super::types::TypeSet;
use super::writer::Writer;
use crate::Schema;
use crate::bounded_text::bounded;
use crate::document::{TARGET, nodes};
use crate::pointer::join;
use crate::validation::{engine, targets};

/// Number of values behind references that are validated in one step of the comparison.
const REFERRED_NODES_A_STEP: u64 = 50;

impl<'a> Judge<'a> {
    /// All values of a writer with `enum` or `const`, or of a writer with only small types.
    pub(super) fn finite_values(&mut self, writer: &Writer<'a>) -> Option<Vec<Value>> {
        let listed = writer.members.iter().find_map(|member| {
            if let Some(value) = member.schema.get("const") {
                return Some(vec![value.clone()]);
            }
            member.schema.get("enum")?.as_array().cloned()
        });
        let small = TypeSet::NULL.or(TypeSet::BOOLEAN);
        let candidates = match listed {
            Some(values) => values,
            None if writer.types.is_within(small) => {
                vec![Value::Null, Value::Bool(false), Value::Bool(true)]
            }
            None => return None,
        };
        let is_sent = |value: &Value| TypeSet::of_value(value).is_within(writer.types);
        let mut values: Vec<_> = candidates.into_iter().filter(is_sent).collect();
        let side = self.writer;
        for member in &writer.members {
            values.retain(|value| self.accepts(member.value, side, value) != Some(false));
        }
        Some(values)
    }

    pub(super) fn reads_values(&mut self, reader: &'a Value, at: &str, values: &[Value]) -> bool {
        let side = self.reader;
        for value in values {
            if self.accepts(reader, side, value) != Some(true) {
                let keyword = ["enum", "const", "type"]
                    .into_iter()
                    .find(|keyword| reader.get(keyword).is_some());
                let pointer = keyword.map_or_else(|| at.to_owned(), |keyword| join(at, keyword));
                let what = format!(
                    "the {} schema does not accept {}, but the {} does",
                    self.reader_name(),
                    bounded(value),
                    self.writer_name()
                );
                return self.differ(pointer, what);
            }
        }
        true
    }

    /// Whether a part of the schema `side` accepts a value. `None` if checking it would be too expensive.
    pub(super) fn accepts(
        &mut self,
        schema: &'a Value,
        side: &'a Schema,
        value: &Value,
    ) -> Option<bool> {
        let referred = side.document().referred_nodes as u64;
        if !self.spend(nodes(value) as u64 * (1 + referred / REFERRED_NODES_A_STEP)) {
            return None;
        }
        // The schemas outlive the judge, so an address always refers to the same schema.
        let key = std::ptr::from_ref(schema);
        if !self.validators.contains_key(&key) {
            if !self.spend(10 * nodes(schema) as u64) {
                return None;
            }
            // Such a schema has regular expressions that cannot run, and no compiled targets.
            let is_excluded = side.limitation().is_some()
                && ["pattern", "patternProperties", TARGET]
                    .iter()
                    .any(|key| has_key(schema, key));
            let compiled = if is_excluded {
                None
            } else {
                engine::compile(schema, side.document().draft, side.targets()).ok()
            };
            self.validators.insert(key, compiled);
        }
        let validator = self.validators.get(&key)?.as_ref()?;
        targets::run(|| validator.is_valid(value)).ok()
    }
}
