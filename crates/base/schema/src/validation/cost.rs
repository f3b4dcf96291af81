//! Counts the steps of a validation before it runs, because the library can be neither metered nor interrupted.
//!
//! All subschemas that apply to the same place in a payload are merged into one [`Rate`], as if no keyword ended the validation
//! early. Counting therefore visits a value about once, however many subschemas it has, and the count is an upper bound.

use std::collections::{BTreeSet, HashMap, HashSet};

use serde_json::Value;

use crate::document::{Document, TARGET, linked, nodes};
use crate::keywords::Keyword;
use crate::limits::SCHEMA_VALIDATION_STEPS_MAX;

/// A regular expression takes at most one step for each byte of text and each this many bytes of its program.
const PROGRAM_BYTES_PER_STEP: usize = 256;
/// A short text reaches only a part of a large program. This many steps for each byte always count.
const WIDTH_MIN: u64 = 16;
/// Bytes that are compared or counted in one step.
const BYTES_PER_STEP: u64 = 16;
/// Steps of `multipleOf`, which may need exact arithmetic, and of sorting one value for `uniqueItems`.
const SLOW_STEPS: u64 = 16;
/// `unevaluatedItems` and `unevaluatedProperties` evaluate their neighbours again.
const UNEVALUATED_FACTOR: u64 = 3;

/// The rates of a schema and of the targets of its references.
pub(crate) struct Rates {
    root: Rate,
    targets: Vec<Rate>,
    /// The size of the regular expressions as they are compiled: once for each target that has them.
    pub(crate) programs_bytes: usize,
    /// The most steps that regular expressions take for a byte.
    pub(crate) pattern_steps: usize,
}

/// What a payload costs. Counting ends at [`SCHEMA_VALIDATION_STEPS_MAX`].
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Cost {
    pub(crate) steps: u64,
    /// The most values that the library copies to explain a violation: each error inside `anyOf`, `oneOf` or one of this crate's
    /// keywords has its own copy of the value.
    pub(crate) copies: u64,
}

/// The steps for one value.
#[derive(Default)]
struct Rate {
    fixed: u64,
    /// For each member or item.
    per_child: u64,
    /// For each value inside, at any depth, and each [`BYTES_PER_STEP`] of their strings.
    per_content: u64,
    /// Keywords that read a whole string.
    text_reads: u64,
    /// For each regular expression: its steps for a byte, and how often it runs.
    patterns: Vec<(u64, u64)>,
    copies: u64,
    /// The numbers of targets.
    links: Vec<usize>,
    members: HashMap<String, Rate>,
    any_member: Option<Box<Rate>>,
    any_name: Option<Box<Rate>>,
    any_item: Option<Box<Rate>>,
}

/// Where a subschema is.
#[derive(Clone, Copy)]
struct Place {
    runs: u64,
    is_in_choice: bool,
}

struct Merger<'a> {
    document: &'a Document,
    patterns: BTreeSet<&'a str>,
    pattern_steps: usize,
}

struct Counter<'a> {
    targets: &'a [Rate],
    /// As in the validation, a target visits an array or object once.
    visited: HashSet<(usize, *const Value)>,
    /// Links that remain to be followed. Recursion would be as deep as the payload times the chain of references.
    waiting: Vec<(usize, &'a Value)>,
    cost: Cost,
}

impl Rates {
    pub(crate) fn of(document: &Document) -> Self {
        let (mut programs_bytes, mut pattern_steps) = (0, 0);
        let mut rate_of = |schema, runs: usize| {
            let mut merger = Merger {
                document,
                patterns: BTreeSet::new(),
                pattern_steps: 0,
            };
            let (mut rate, is_in_choice) = (Rate::default(), false);
            merger.add(
                &mut rate,
                schema,
                Place {
                    runs: 1,
                    is_in_choice,
                },
            );
            let programs = merger
                .patterns
                .iter()
                .filter_map(|pattern| document.programs.get(*pattern));
            programs_bytes += programs.sum::<usize>();
            pattern_steps = pattern_steps.max(merger.pattern_steps.saturating_mul(runs));
            rate
        };
        let root = rate_of(&document.root, 1);
        let references = (document.referred_nodes / 2).max(1);
        let targets = document.targets.iter();
        let targets = targets
            .map(|target| rate_of(&target.schema, references))
            .collect();
        Self {
            root,
            targets,
            programs_bytes,
            pattern_steps,
        }
    }

    pub(crate) fn cost(&self, payload: &Value) -> Cost {
        let mut counter = Counter {
            targets: &self.targets,
            visited: HashSet::new(),
            waiting: Vec::new(),
            cost: Cost::default(),
        };
        counter.visit(&self.root, payload);
        while let Some((target, value)) = counter.waiting.pop() {
            counter.visit(&self.targets[target], value);
        }
        counter.cost
    }
}

impl<'a> Merger<'a> {
    fn add(&mut self, rate: &mut Rate, schema: &'a Value, mut place: Place) {
        let keywords = schema.as_object().into_iter().flatten();
        if keywords
            .clone()
            .any(|(name, _)| name.starts_with("unevaluated"))
        {
            place.runs *= UNEVALUATED_FACTOR;
        }
        let count = 1 + keywords.clone().count() as u64;
        rate.fixed += place.runs * count;
        rate.copies += u64::from(place.is_in_choice) * count;
        if let Some(target) = linked(schema) {
            rate.links.push(target);
            rate.copies += 1;
        }
        for (name, value) in keywords.filter(|(name, _)| *name != TARGET) {
            self.add_keyword(rate, name, value, place);
        }
    }

    fn add_keyword(&mut self, rate: &mut Rate, name: &str, value: &'a Value, place: Place) {
        let runs = place.runs;
        match name {
            "pattern" => self.add_pattern(rate, value.as_str().unwrap_or_default(), runs),
            "format" => rate.patterns.push((WIDTH_MIN, runs)),
            "minLength" | "maxLength" => rate.text_reads += runs,
            "multipleOf" => rate.fixed += runs * SLOW_STEPS,
            "uniqueItems" => {
                rate.per_content += runs * SLOW_STEPS;
                rate.copies += 1;
            }
            // The library compares them in a hash set, or by their length first.
            "enum" if all_are_strings(value) => rate.text_reads += runs,
            "properties" => {
                rate.per_child += runs;
                for (member, schema) in value.as_object().into_iter().flatten() {
                    self.add(
                        rate.members.entry(member.clone()).or_default(),
                        schema,
                        place,
                    );
                }
            }
            "patternProperties" => {
                for (pattern, schema) in value.as_object().into_iter().flatten() {
                    self.add_pattern(rate.any_name.get_or_insert_default(), pattern, runs);
                    self.add(rate.any_member.get_or_insert_default(), schema, place);
                }
            }
            "additionalProperties" | "unevaluatedProperties" => {
                self.add(rate.any_member.get_or_insert_default(), value, place)
            }
            "propertyNames" => self.add(rate.any_name.get_or_insert_default(), value, place),
            "items" | "prefixItems" | "additionalItems" | "unevaluatedItems" | "contains" => {
                for schema in one_or_many(value) {
                    self.add(rate.any_item.get_or_insert_default(), schema, place);
                }
            }
            "dependencies" | "dependentSchemas" => {
                for schema in value.as_object().into_iter().flat_map(|map| map.values()) {
                    rate.fixed += runs * schema.as_array().map_or(0, Vec::len) as u64;
                    self.add(rate, schema, place);
                }
            }
            _ if Keyword::applies_in_place(name) => {
                let is_in_choice = place.is_in_choice || matches!(name, "anyOf" | "oneOf");
                for schema in one_or_many(value) {
                    self.add(rate, schema, Place { runs, is_in_choice });
                }
            }
            _ => rate.fixed += runs * (nodes(value) as u64 - 1),
        }
    }

    fn add_pattern(&mut self, rate: &mut Rate, pattern: &'a str, runs: u64) {
        let program = self.document.programs.get(pattern).copied();
        let width = program.unwrap_or_default() / PROGRAM_BYTES_PER_STEP;
        self.patterns.insert(pattern);
        self.pattern_steps += width;
        rate.patterns.push((width as u64, runs));
    }
}

impl<'a> Counter<'a> {
    fn visit(&mut self, rate: &'a Rate, value: &'a Value) {
        if self.cost.steps > SCHEMA_VALIDATION_STEPS_MAX {
            return;
        }
        let is_nested = value.is_array() || value.is_object();
        if rate.per_content > 0 || rate.copies > 0 {
            let size = size(value);
            self.spend(size.saturating_mul(rate.per_content.max(1)));
            self.cost.copies = self.cost.copies.saturating_add(size * rate.copies);
        }
        self.spend(rate.fixed);
        for target in &rate.links {
            if !is_nested {
                self.visit(&self.targets[*target], value);
            } else if self.visited.insert((*target, value)) {
                self.spend(SLOW_STEPS);
                self.waiting.push((*target, value));
            }
        }
        match value {
            Value::String(text) => self.read(rate, text),
            Value::Array(items) => {
                if let Some(rate) = &rate.any_item {
                    items.iter().for_each(|item| self.visit(rate, item));
                }
            }
            Value::Object(members) => {
                for (name, member) in members {
                    self.spend(1 + rate.per_child * (1 + name.len() as u64 / BYTES_PER_STEP));
                    if let Some(rate) = &rate.any_name {
                        self.visit_name(rate, name);
                    }
                    let rates = rate
                        .members
                        .get(name)
                        .into_iter()
                        .chain(rate.any_member.as_deref());
                    rates.for_each(|rate| self.visit(rate, member));
                }
            }
            Value::Null | Value::Bool(_) | Value::Number(_) => {}
        }
    }

    fn visit_name(&mut self, rate: &'a Rate, name: &str) {
        if self.cost.steps > SCHEMA_VALIDATION_STEPS_MAX {
            return;
        }
        self.spend(rate.fixed);
        self.cost.copies = self
            .cost
            .copies
            .saturating_add(rate.copies * (1 + name.len() as u64 / BYTES_PER_STEP));
        self.read(rate, name);
        for target in &rate.links {
            self.visit_name(&self.targets[*target], name);
        }
    }

    fn read(&mut self, rate: &Rate, text: &str) {
        let bytes = text.len() as u64;
        self.spend(rate.text_reads * (bytes / BYTES_PER_STEP));
        for (width, runs) in &rate.patterns {
            self.spend(runs * (1 + bytes * (WIDTH_MIN + bytes).min(*width)));
        }
    }

    fn spend(&mut self, steps: u64) {
        self.cost.steps = self.cost.steps.saturating_add(steps);
    }
}

fn one_or_many(value: &Value) -> &[Value] {
    value
        .as_array()
        .map_or_else(|| std::slice::from_ref(value), Vec::as_slice)
}

fn all_are_strings(value: &Value) -> bool {
    one_or_many(value).iter().all(Value::is_string)
}

/// The steps to read or copy a value.
fn size(value: &Value) -> u64 {
    let text = |text: &str| text.len() as u64 / BYTES_PER_STEP;
    1 + match value {
        Value::String(string) => text(string),
        Value::Array(items) => items.iter().map(size).sum(),
        Value::Object(members) => members
            .iter()
            .map(|(name, member)| text(name) + size(member))
            .sum(),
        Value::Null | Value::Bool(_) | Value::Number(_) => 0,
    }
}
