//! Compares two schemas: the reader and the writer.

use std::collections::HashMap;

use serde_json::Value;

use super::Incompatibility;
use super::classes::Classes;
use super::seen::{Relation, Seen};
use super::side::{Keywords, is_anything};
use super::types::TypeSet;
use super::writer::Writer;
use crate::Schema;
use crate::document::{Document, linked};
use crate::limits::{SCHEMA_COMPARISON_STEPS_MAX, VIOLATIONS_MAX};
use crate::pointer::join;

/// Maximum depth of nested comparisons. The nesting of schemas is smaller, but every choice adds a level.
const DEPTH_MAX: usize = 128;

/// The direction of the comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reads {
    /// The newer schema reads what producers of the older one wrote.
    Older,
    /// The older schema reads what producers of the newer one write.
    Newer,
    /// Two versions of a subject, whose order is not known.
    Writer,
}

/// A schema of the reader, and the writer that it must read.
pub(super) struct Case<'c, 'a> {
    pub(super) reader: &'a Keywords,
    pub(super) at: &'c str,
    pub(super) writer: &'c Writer<'a>,
}

pub(super) struct Judge<'a> {
    pub(super) reader: &'a Schema,
    pub(super) writer: &'a Schema,
    pub(super) validators: HashMap<*const Value, Option<jsonschema::Validator>>,
    /// The compiled regular expressions for the names of properties.
    pub(super) patterns: HashMap<&'a str, Option<jsonschema::Validator>>,
    reads: Reads,
    /// Whether equal schemas always accept the same values. The drafts differ in the items that `unevaluatedItems`
    /// considers.
    equals_are_alike: bool,
    steps_left: u64,
    depth: usize,
    /// Number of nested trials. Their differences are not reported.
    trials: usize,
    found: Vec<Incompatibility>,
    classes: Classes,
    seen: Seen,
}

impl<'a> Judge<'a> {
    /// Returns the differences that prevent `reader` from reading values of `writer`.
    pub(super) fn compare(
        reader: &'a Schema,
        writer: &'a Schema,
        reads: Reads,
    ) -> Vec<Incompatibility> {
        let documents = [reader.document(), writer.document()];
        let looks_at_items = documents.map(|document| mentions(document, "unevaluatedItems"));
        let drafts = documents.map(|document| document.draft);
        let mut judge = Self {
            reader,
            writer,
            validators: HashMap::new(),
            patterns: HashMap::new(),
            reads,
            equals_are_alike: drafts[0] == drafts[1] || looks_at_items == [false; 2],
            steps_left: SCHEMA_COMPARISON_STEPS_MAX,
            depth: 0,
            trials: 0,
            found: Vec::new(),
            classes: Classes::default(),
            seen: Seen::default(),
        };
        let nodes = documents.map(|document| document.nodes() as u64);
        let spend = || judge.spend(nodes[0] + nodes[1]);
        if let Some(classes) = Classes::of(documents[0], documents[1], spend) {
            judge.classes = classes;
        }
        let follows = Writer::of(writer.document());
        let is_read = judge.reads(&reader.document().root, "", &follows);
        if !is_read && judge.steps_left == 0 {
            return vec![Incompatibility {
                pointer: String::new(),
                message: "the schemas are too complex to compare: use compatibility none for this \
                          change"
                    .to_owned(),
            }];
        }
        if !is_read && judge.found.is_empty() {
            judge.differ(
                String::new(),
                "cannot show that the schemas are compatible".to_owned(),
            );
        }
        judge.found
    }

    /// Whether `reader` accepts all values of `writer`.
    pub(super) fn reads(&mut self, reader: &'a Value, at: &str, writer: &Writer<'a>) -> bool {
        // A comparison allocates memory, and costs about ten times as much as comparing two values.
        if !self.spend(10 * writer.size()) {
            return false;
        }
        let (reader, place) = self.reader.document().follow(reader);
        let at = place.unwrap_or(at);
        if writer.sends_nothing() || is_anything(reader) {
            return true;
        }
        if self.is_for_subject() && writer.negates_everything() {
            return true;
        }
        let Value::Object(keywords) = reader else {
            let what = format!("the {} schema accepts nothing here", self.reader_name());
            return self.differ(at.to_owned(), what);
        };
        if self.equals_a_member(reader, writer) {
            return true;
        }
        if let Some(values) = self.finite_values(writer) {
            return self.reads_values(reader, at, &values);
        }
        if !self.descend() {
            return false;
        }
        let case = Case {
            reader: keywords,
            at,
            writer,
        };
        let is_read = match place {
            None => self.reads_case(&case, reader),
            Some(_) => self.once(Relation::Reads, reader, writer, |judge| {
                judge.reads_case(&case, reader)
            }),
        };
        self.ascend();
        is_read
    }

    /// Compares the target `schema` of the reader with a writer, unless this comparison is complete or in progress.
    pub(super) fn once(
        &mut self,
        relation: Relation,
        schema: &Value,
        writer: &Writer<'a>,
        compare: impl FnOnce(&mut Self) -> bool,
    ) -> bool {
        let schema = std::ptr::from_ref(schema).addr();
        let parts = std::iter::once(schema).chain(writer.identity());
        let comparison = (relation, parts.collect());
        if let Some(outcome) = self.seen.outcome(&comparison, self.trials > 0) {
            return outcome;
        }
        let begun = self.seen.begin(comparison);
        let holds = compare(self);
        if !holds {
            self.seen.fail(begun, self.trials == 0);
        }
        holds
    }

    /// Increases the depth. If it exceeds the maximum, this is treated like a comparison that takes too long.
    pub(super) const fn descend(&mut self) -> bool {
        if self.depth == DEPTH_MAX {
            self.steps_left = 0;
            return false;
        }
        self.depth += 1;
        true
    }

    pub(super) const fn ascend(&mut self) {
        self.depth -= 1;
    }

    /// Reads the writer as a whole. If this fails, reads each of its choices.
    fn reads_case(&mut self, case: &Case<'_, 'a>, reader: &'a Value) -> bool {
        if let Some(choice) = case.writer.choice() {
            if self.tries(|judge| judge.reads_keywords(case)) {
                return true;
            }
            let branches = 0..choice.branches.len();
            let mut chosen = branches.map(|branch| case.writer.choose(branch));
            return chosen.all(|writer| self.reads(reader, case.at, &writer));
        }
        let has_branches = ["anyOf", "oneOf"]
            .iter()
            .any(|k| case.reader.contains_key(*k));
        if has_branches && case.writer.types.singles().count() > 1 {
            if self.tries(|judge| judge.reads_keywords(case)) {
                return true;
            }
            let mut types = case.writer.types.singles();
            return types.all(|single| self.reads(reader, case.at, &case.writer.only(single)));
        }
        self.reads_keywords(case)
    }

    fn reads_keywords(&mut self, case: &Case<'_, 'a>) -> bool {
        let checks = [
            Self::reads_types,
            Self::reads_numbers,
            Self::reads_strings,
            Self::reads_arrays,
            Self::reads_objects,
            Self::reads_choices,
            Self::reads_conditions,
        ];
        let mut is_read = true;
        for check in checks {
            is_read &= check(self, case);
            // A trial can stop at the first difference, but a report must contain all of them.
            if !is_read && (self.trials > 0 || self.steps_left == 0) {
                return false;
            }
        }
        is_read
    }

    fn reads_types(&mut self, case: &Case<'_, 'a>) -> bool {
        if case.reader.contains_key("enum") || case.reader.contains_key("const") {
            let keyword = if case.reader.contains_key("enum") {
                "enum"
            } else {
                "const"
            };
            let what = format!(
                "the {} schema accepts only the listed values, but the {} accepts others, too",
                self.reader_name(),
                self.writer_name()
            );
            return self.differ_at(case, keyword, what);
        }
        let accepted = TypeSet::of_schema(case.reader);
        if case.writer.types.is_within(accepted) {
            return true;
        }
        let what = format!(
            "the {} schema accepts {}, but the {} allows {}",
            self.reader_name(),
            accepted.names(),
            self.writer_name(),
            case.writer.types.names()
        );
        self.differ_at(case, "type", what)
    }

    /// Whether a member of the writer equals the schema of the reader, so that all its values are valid.
    fn equals_a_member(&mut self, reader: &Value, writer: &Writer<'a>) -> bool {
        let mut members = writer.members.iter();
        members.any(|member| self.equal(reader, member.value))
    }

    /// Whether a member of the writer has the same values for all of these keywords.
    pub(super) fn member_has_equal(&mut self, case: &Case<'_, 'a>, keywords: &[&str]) -> bool {
        case.writer.members.iter().any(|member| {
            keywords.iter().all(|keyword| {
                match (case.reader.get(*keyword), member.schema.get(*keyword)) {
                    (Some(reader), Some(writer)) => self.equal(reader, writer),
                    (None, None) => true,
                    _ => false,
                }
            })
        })
    }

    /// Whether a schema of the reader and one of the writer are equal and accept the same values.
    pub(super) fn equal(&mut self, left: &Value, right: &Value) -> bool {
        self.equals_are_alike && self.equal_values(left, right)
    }

    fn equal_values(&mut self, left: &Value, right: &Value) -> bool {
        if !self.spend(1) {
            return false;
        }
        if let (Some(reader), Some(writer)) = (linked(left), linked(right)) {
            return self.classes.reader[reader] == self.classes.writer[writer];
        }
        // One of them may contain directly what the other one references.
        let (left, _) = self.reader.document().follow(left);
        let (right, _) = self.writer.document().follow(right);
        match (left, right) {
            (Value::Array(left), Value::Array(right)) => {
                left.len() == right.len()
                    && left.iter().zip(right).all(|(l, r)| self.equal_values(l, r))
            }
            (Value::Object(left), Value::Object(right)) => {
                left.len() == right.len()
                    && left.iter().all(|(key, l)| match right.get(key) {
                        Some(r) => self.equal_values(l, r),
                        None => false,
                    })
            }
            _ => left == right,
        }
    }

    /// Whether `trial` succeeds. Its differences are not reported.
    pub(super) fn tries(&mut self, trial: impl FnOnce(&mut Self) -> bool) -> bool {
        self.trials += 1;
        let succeeded = trial(self);
        self.trials -= 1;
        succeeded
    }

    /// Consumes steps of the budget of the comparison. If the budget is exhausted, the schemas count as
    /// incompatible.
    pub(super) fn spend(&mut self, steps: u64) -> bool {
        self.steps_left = self.steps_left.saturating_sub(steps);
        self.steps_left > 0
    }

    pub(super) const fn is_for_subject(&self) -> bool {
        matches!(self.reads, Reads::Writer)
    }

    pub(super) const fn reader_name(&self) -> &'static str {
        match self.reads {
            Reads::Older => "newer",
            Reads::Newer => "older",
            Reads::Writer => "reader's",
        }
    }

    pub(super) const fn writer_name(&self) -> &'static str {
        match self.reads {
            Reads::Older => "older",
            Reads::Newer => "newer",
            Reads::Writer => "writer's",
        }
    }

    /// Records a difference in a keyword of the reader. It is reported for the newer schema if the keyword exists
    /// there.
    pub(super) fn differ_at(&mut self, case: &Case<'_, 'a>, keyword: &str, what: String) -> bool {
        let mut pointer = join(case.at, keyword);
        if self.reads == Reads::Newer {
            let mut members = case.writer.members.iter();
            if let Some(member) = members.find(|member| member.schema.contains_key(keyword)) {
                pointer = join(&member.at, keyword);
            }
        }
        self.differ(pointer, what)
    }

    /// Records a difference, and returns false: the reader does not read the writer.
    pub(super) fn differ(&mut self, pointer: String, message: String) -> bool {
        let found = Incompatibility { pointer, message };
        if self.trials == 0 && self.found.len() < VIOLATIONS_MAX && !self.found.contains(&found) {
            self.found.push(found);
        }
        false
    }

    pub(super) fn differ_incomparably(&mut self, case: &Case<'_, 'a>, keyword: &str) -> bool {
        let what = format!(
            "{keyword} cannot be compared, and counts as incompatible: use compatibility none for \
             this change"
        );
        self.differ_at(case, keyword, what)
    }
}

fn mentions(document: &Document, keyword: &str) -> bool {
    document.schemas().any(|schema| has_key(schema, keyword))
}

pub(super) fn has_key(schema: &Value, keyword: &str) -> bool {
    match schema {
        Value::Array(items) => items.iter().any(|item| has_key(item, keyword)),
        Value::Object(members) => {
            members.contains_key(keyword) || members.values().any(|value| has_key(value, keyword))
        }
        _ => false,
    }
}
