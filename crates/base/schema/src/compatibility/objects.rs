//! Compares objects: declared and required properties.

use serde_json::{Value, json};

use super::judge::{Case, Judge};
use super::side::{self, is_anything, place};
use super::types::TypeSet;
use super::values::Counts;
use super::writer::ObjectWriter;
use crate::Schema;
use crate::validation::engine;

/// The size of a compiled regular expression that takes a step of the comparison for each byte of a name.
const MATCHED_BYTES_A_STEP: u64 = 16 << 10;

impl<'a> Judge<'a> {
    pub(super) fn reads_objects(&mut self, case: &Case<'_, 'a>) -> bool {
        if !case.writer.types.meets(TypeSet::OBJECT) {
            return true;
        }
        let object = case.writer.as_object();
        let mut required: Vec<_> = case.writer.required().collect();
        required.sort_unstable();
        required.dedup();
        let counts = Counts {
            types: TypeSet::OBJECT,
            min_keyword: "minProperties",
            max_keyword: "maxProperties",
            at_least: required.len() as u64,
            at_most: None,
        };
        let mut is_read = self.reads_counts(case, &counts);
        is_read &= self.reads_required(case, &required);
        is_read &= self.reads_named(case, &object);
        is_read &= self.reads_undeclared(case, &object);
        if self.is_for_subject() && !object.is_free {
            is_read &= self.reads_unrestricted(case, &object);
        }
        is_read &= self.reads_patterns(case);
        is_read & self.reads_names(case)
    }

    fn reads_required(&mut self, case: &Case<'_, 'a>, required: &[&str]) -> bool {
        let mut is_read = true;
        for name in side::names(case.reader, "required") {
            if required.binary_search(&name).is_err() {
                let what = format!(
                    "the {} schema requires {name:?}, but the {} does not",
                    self.reader_name(),
                    self.writer_name()
                );
                is_read = self.differ_at(case, "required", what);
            }
        }
        is_read
    }

    /// Compares the properties that the writer declares by name.
    fn reads_named(&mut self, case: &Case<'_, 'a>, object: &ObjectWriter<'_, 'a>) -> bool {
        let additional = side::additional(case.reader);
        let mut is_read = true;
        for name in object.names() {
            if !self.spend(case.writer.size()) {
                return false;
            }
            let declared = side::property(case.reader, name);
            // `reads_patterns` compares the value.
            if declared.is_none() && additional.is_some() && self.has_pattern_for(case, name) {
                continue;
            }
            let closed = additional.is_some_and(|(value, _)| value == &Value::Bool(false));
            if declared.is_none() && closed {
                is_read &= self.reads_removed(case, object, name);
                continue;
            }
            let (schema, at) = match (declared, additional) {
                (Some(property), _) => (property, place(case.at, &["properties", name])),
                (None, Some((value, keyword))) => (value, place(case.at, &[keyword])),
                (None, None) => continue,
            };
            for value in object.values_of(name) {
                is_read &= self.reads(schema, &at, &value);
            }
        }
        is_read
    }

    /// Handles a property that the writer declares and the reader does not accept.
    fn reads_removed(
        &mut self,
        case: &Case<'_, 'a>,
        object: &ObjectWriter<'_, 'a>,
        name: &str,
    ) -> bool {
        if !object.may_send(name) {
            return true;
        }
        let what = format!(
            "the {} schema does not accept the property {name:?}, which the {} has",
            self.reader_name(),
            self.writer_name()
        );
        let declared = object.place_of(name);
        let pointer = declared.unwrap_or_else(|| place(case.at, &["additionalProperties"]));
        self.differ(pointer.to_string(), what)
    }

    /// Compares the properties that the writer declares without a name. They may have the names of properties that
    /// only the reader declares.
    fn reads_undeclared(&mut self, case: &Case<'_, 'a>, object: &ObjectWriter<'_, 'a>) -> bool {
        let values = object.undeclared();
        if values.is_empty() {
            return true;
        }
        let names = object.names();
        let mut is_read = true;
        for (name, schema) in side::map(case.reader, "properties") {
            if names.contains(name.as_str()) {
                continue;
            }
            let at = place(case.at, &["properties", name]);
            is_read &= values.iter().all(|(pattern, value)| {
                pattern
                    .is_some_and(|pattern| self.matches(self.writer, pattern, name) == Some(false))
                    || self.reads(schema, &at, value)
            });
        }
        if let Some((schema, keyword)) = side::additional(case.reader) {
            let at = place(case.at, &[keyword]);
            let own = case.reader.get("patternProperties");
            is_read &= values.iter().all(|(pattern, value)| {
                // The properties of a pattern that the reader has too are not additional.
                own.zip(*pattern)
                    .is_some_and(|(own, pattern)| own.get(pattern).is_some())
                    || self.reads(schema, &at, value)
            });
        }
        is_read
    }

    fn has_pattern_for(&mut self, case: &Case<'_, 'a>, name: &str) -> bool {
        side::map(case.reader, "patternProperties")
            .any(|(pattern, _)| self.matches(self.reader, pattern, name) == Some(true))
    }

    /// Whether a regular expression of the schema `side` matches a name. `None` if it cannot run, or is too expensive.
    fn matches(&mut self, side: &Schema, pattern: &'a str, name: &str) -> Option<bool> {
        let document = side.document();
        let program_bytes = *document.programs.get(pattern)?;
        if !self.spend(1 + name.len() as u64 * program_bytes as u64 / MATCHED_BYTES_A_STEP) {
            return None;
        }
        let compiled = self.patterns.entry(pattern).or_insert_with(|| {
            engine::compile(
                &json!({ "pattern": pattern }),
                document.draft,
                side.targets(),
            )
            .ok()
        });
        Some(compiled.as_ref()?.is_valid(&Value::from(name)))
    }

    /// Compares the properties that an open writer allows without declaring them.
    fn reads_unrestricted(&mut self, case: &Case<'_, 'a>, object: &ObjectWriter<'_, 'a>) -> bool {
        let Some((schema, keyword)) = side::additional(case.reader) else {
            return true;
        };
        let Some(value) = object.unrestricted() else {
            return true;
        };
        let at = place(case.at, &[keyword]);
        if self.tries(|judge| judge.reads(schema, &at, &value)) {
            return true;
        }
        let what = format!(
            "the {} schema restricts additional properties, but the {} allows any",
            self.reader_name(),
            self.writer_name()
        );
        self.differ_at(case, keyword, what)
    }

    fn reads_patterns(&mut self, case: &Case<'_, 'a>) -> bool {
        let mut is_read = true;
        for (pattern, schema) in side::map(case.reader, "patternProperties") {
            let mut members = case.writer.members.iter();
            let has_equal = members.any(|member| {
                let patterns = member.schema.get("patternProperties");
                let own = patterns.and_then(|patterns| patterns.get(pattern));
                own.is_some_and(|own| self.equal(schema, own))
            });
            if !has_equal && !is_anything(schema) {
                is_read = self.differ_incomparably(case, "patternProperties");
            }
        }
        is_read
    }

    fn reads_names(&mut self, case: &Case<'_, 'a>) -> bool {
        let judges = case
            .reader
            .get("propertyNames")
            .is_some_and(|schema| !is_anything(schema));
        !judges
            || self.member_has_equal(case, &["propertyNames"])
            || self.differ_incomparably(case, "propertyNames")
    }
}
