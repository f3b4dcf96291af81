//! The values that a producer sends according to a schema.
//!
//! Such a value is valid under several schemas at the same time: the schema itself, the members of its `allOf`, and
//! the chosen branch of an `anyOf`. These are the **members** of the writer. All of them apply. In addition there
//! are **hints**: schemas that may apply, such as the other branches of an `anyOf`, or a `then`. They guarantee
//! nothing, but a producer may send the properties that they declare.

use std::collections::BTreeSet;
use std::rc::Rc;

use serde_json::Value;

use super::side::{self, Keywords, Placed, is_anything, place};
use super::types::TypeSet;
use crate::document::{Document, linked};
use crate::draft::Draft;

#[derive(Clone)]
pub(super) struct Member<'a> {
    pub(super) value: &'a Value,
    pub(super) schema: &'a Keywords,
    pub(super) at: Rc<str>,
}

#[derive(Clone)]
struct Hint<'a> {
    schema: &'a Keywords,
    at: Rc<str>,
    /// Whether the declared properties have values as declared. A property that appears only in an `if` may have
    /// any value.
    holds: bool,
}

/// An `anyOf` or `oneOf` without a chosen branch.
#[derive(Clone)]
pub(super) struct Choice<'a> {
    pub(super) branches: &'a [Value],
    at: Rc<str>,
    is_exclusive: bool,
}

#[derive(Clone)]
pub(super) struct Writer<'a> {
    document: &'a Document,
    pub(super) members: Vec<Member<'a>>,
    pub(super) types: TypeSet,
    /// Schemas under which no value is valid, because another branch of their `oneOf` was chosen.
    pub(super) excluded: Vec<&'a Value>,
    hints: Vec<Hint<'a>>,
    choices: Vec<Choice<'a>>,
    is_impossible: bool,
}

impl<'a> Writer<'a> {
    pub(super) fn of(document: &'a Document) -> Self {
        let mut writer = Self::of_anything(document);
        writer.add((&document.root, Rc::from("")));
        writer
    }

    const fn of_anything(document: &'a Document) -> Self {
        Self {
            document,
            members: Vec::new(),
            types: TypeSet::ANY,
            excluded: Vec::new(),
            hints: Vec::new(),
            choices: Vec::new(),
            is_impossible: false,
        }
    }

    /// Whether no value is possible.
    pub(super) fn sends_nothing(&self) -> bool {
        self.is_impossible || self.types.is_empty()
    }

    /// Whether a `not` excludes every value.
    pub(super) fn negates_everything(&self) -> bool {
        let mut members = self.members.iter();
        members.any(|member| member.schema.get("not").is_some_and(is_anything))
    }

    pub(super) fn size(&self) -> u64 {
        (1 + self.members.len() + self.hints.len() + self.choices.len()) as u64
    }

    /// The next choice without a chosen branch.
    pub(super) fn choice(&self) -> Option<&Choice<'a>> {
        self.choices.last()
    }

    /// The writer with a chosen branch for the next choice.
    pub(super) fn choose(&self, branch: usize) -> Self {
        let mut chosen = self.clone();
        let Some(choice) = chosen.choices.pop() else {
            return chosen;
        };
        for (index, schema) in choice.branches.iter().enumerate() {
            let placed = (schema, place(&choice.at, &[&index.to_string()]));
            if index == branch {
                chosen.add(placed);
            } else if choice.is_exclusive {
                chosen.excluded.push(schema);
            } else {
                chosen.hint(placed, true);
            }
        }
        chosen
    }

    pub(super) fn only(&self, types: TypeSet) -> Self {
        let mut narrowed = self.clone();
        narrowed.types = self.types.and(types);
        narrowed
    }

    /// The addresses of everything that defines this writer.
    pub(super) fn identity(&self) -> impl Iterator<Item = usize> + '_ {
        let members = self.members.iter().map(|member| address(member.schema));
        let excluded = self.excluded.iter().map(|value| address(*value));
        let hints = self
            .hints
            .iter()
            .map(|hint| address(hint.schema) + usize::from(hint.holds));
        let choices = self
            .choices
            .iter()
            .map(|choice| address(choice.branches.as_ptr()));
        let types = std::iter::once(self.types.identity());
        let parts: [Vec<usize>; 4] = [
            members.collect(),
            excluded.collect(),
            hints.collect(),
            choices.collect(),
        ];
        let sorted = parts.into_iter().flat_map(|mut part| {
            part.sort_unstable();
            part.dedup();
            // No address is 0, so this separates the parts.
            part.push(0);
            part
        });
        types.chain(sorted)
    }

    /// Replaces a link by its target. Returns whether the target was added; it is not added twice.
    fn follow(&self, value: &'a Value, at: Rc<str>) -> (Placed<'a>, bool) {
        let is_linked = linked(value).is_some();
        let (value, place) = self.document.follow(value);
        ((value, place.map_or(at, Rc::from)), is_linked)
    }

    fn add(&mut self, placed: Placed<'a>) {
        let ((value, at), is_linked) = self.follow(placed.0, placed.1);
        let mut members = self.members.iter();
        if is_linked && members.any(|member| std::ptr::eq(member.value, value)) {
            return;
        }
        let Value::Object(schema) = value else {
            self.is_impossible |= value == &Value::Bool(false);
            return;
        };
        self.types = self.types.and(TypeSet::of_schema(schema));
        for (keyword, is_exclusive) in [("anyOf", false), ("oneOf", true)] {
            if let Some(Value::Array(branches)) = schema.get(keyword) {
                self.choices.push(Choice {
                    branches,
                    at: place(&at, &[keyword]),
                    is_exclusive,
                });
            }
        }
        for (index, member) in side::list(schema, "allOf").iter().enumerate() {
            self.add((member, place(&at, &["allOf", &index.to_string()])));
        }
        self.members.push(Member { value, schema, at });
    }

    fn hint(&mut self, placed: Placed<'a>, holds: bool) {
        let ((value, at), is_linked) = self.follow(placed.0, placed.1);
        let Value::Object(schema) = value else {
            return;
        };
        let is_same = |hint: &Hint<'_>| std::ptr::eq(hint.schema, schema) && hint.holds == holds;
        if is_linked && self.hints.iter().any(is_same) {
            return;
        }
        for keyword in ["allOf", "anyOf", "oneOf"] {
            for (index, member) in side::list(schema, keyword).iter().enumerate() {
                self.hint((member, place(&at, &[keyword, &index.to_string()])), holds);
            }
        }
        self.hint_conditions(schema, &at, holds);
        self.hints.push(Hint { schema, at, holds });
    }

    /// Adds the schemas that a schema applies conditionally as hints.
    fn hint_conditions(&mut self, schema: &'a Keywords, at: &str, holds: bool) {
        for (keyword, holds) in [("if", false), ("then", holds), ("else", holds)] {
            if let Some(condition) = schema.get(keyword) {
                self.hint((condition, place(at, &[keyword])), holds);
            }
        }
        for keyword in ["dependentSchemas", "dependencies"] {
            for (name, condition) in side::map(schema, keyword) {
                self.hint((condition, place(at, &[keyword, name])), holds);
            }
        }
    }

    /// The schemas for an item: those of members apply, those of hints may apply.
    fn item(&self, schema_of: impl Fn(&'a Keywords, &str) -> Option<Placed<'a>>) -> Self {
        let mut item = Self::of_anything(self.document);
        for hint in &self.all_hints() {
            if let Some(placed) = schema_of(hint.schema, &hint.at) {
                item.hint(placed, hint.holds);
            }
        }
        for member in &self.members {
            if let Some(placed) = schema_of(member.schema, &member.at) {
                item.add(placed);
            }
        }
        item
    }

    pub(super) fn item_at(&self, index: usize) -> Self {
        let draft = self.document.draft;
        self.item(|schema, at| {
            let (prefix, keyword) = side::prefix(schema, draft);
            match prefix.get(index) {
                Some(item) => Some((item, place(at, &[keyword, &index.to_string()]))),
                None => rest_at(schema, at, draft),
            }
        })
    }

    pub(super) fn later_item(&self) -> Self {
        let draft = self.document.draft;
        self.item(|schema, at| rest_at(schema, at, draft))
    }

    /// The number of first items that have their own schema.
    pub(super) fn prefix_length(&self) -> usize {
        let members = self.members.iter().map(|member| member.schema);
        let hints = self.all_hints();
        let schemas = members.chain(hints.iter().map(|hint| hint.schema));
        let lengths = schemas.map(|schema| side::prefix(schema, self.document.draft).0.len());
        lengths.max().unwrap_or(0)
    }

    pub(super) fn requires(&self, name: &str) -> bool {
        self.required().any(|required| required == name)
    }

    pub(super) fn required(&self) -> impl Iterator<Item = &'a str> {
        let members = self.members.iter();
        members.flat_map(|member| side::names(member.schema, "required"))
    }

    /// All current hints: the given ones, those of conditions, and those of open choices.
    fn all_hints(&self) -> Vec<Hint<'a>> {
        let mut hinted = Self::of_anything(self.document);
        for member in &self.members {
            hinted.hint_conditions(member.schema, &member.at, true);
        }
        for choice in &self.choices {
            for (index, branch) in choice.branches.iter().enumerate() {
                hinted.hint((branch, place(&choice.at, &[&index.to_string()])), true);
            }
        }
        hinted.hints.extend(self.hints.iter().cloned());
        hinted.hints
    }

    pub(super) fn as_object(&self) -> ObjectWriter<'_, 'a> {
        let is_free = !self.members.iter().any(|member| {
            let schema = member.schema;
            schema.contains_key("properties")
                || side::has_patterns(schema)
                || side::additional(schema).is_some_and(|(value, _)| !is_anything(value))
        });
        ObjectWriter {
            hints: self.all_hints(),
            writer: self,
            is_free,
        }
    }
}

fn address<T>(part: *const T) -> usize {
    part.addr()
}

fn rest_at<'a>(schema: &'a Keywords, at: &str, draft: Draft) -> Option<Placed<'a>> {
    side::rest(schema, draft).map(|(rest, keyword)| (rest, place(at, &[keyword])))
}

/// A schema for properties without a declared name.
struct Rule<'a> {
    placed: Placed<'a>,
    holds: bool,
    /// What their names match. `None` for any name.
    pattern: Option<&'a str>,
}

/// A writer of objects.
pub(super) struct ObjectWriter<'w, 'a> {
    writer: &'w Writer<'a>,
    hints: Vec<Hint<'a>>,
    /// Whether its schemas declare no properties, so that objects may contain any.
    pub(super) is_free: bool,
}

impl<'a> ObjectWriter<'_, 'a> {
    /// The names of the declared and the required properties.
    pub(super) fn names(&self) -> BTreeSet<&'a str> {
        let schemas = self.schemas();
        schemas
            .flat_map(|(schema, _)| {
                let declared = side::map(schema, "properties").map(|(name, _)| name.as_str());
                declared.chain(side::names(schema, "required"))
            })
            .collect()
    }

    /// The pointer to the declaration of `name`.
    pub(super) fn place_of(&self, name: &str) -> Option<Rc<str>> {
        let mut schemas = self.schemas();
        let declares = |schema: &Keywords| side::property(schema, name).is_some();
        let (_, at) = schemas.find(|(schema, _)| declares(schema))?;
        Some(place(at, &["properties", name]))
    }

    /// Whether an object of this writer can have the property.
    pub(super) fn may_send(&self, name: &str) -> bool {
        let is_named = self.names().contains(name);
        (is_named || !self.undeclared().is_empty())
            && self
                .values_of(name)
                .iter()
                .any(|value| !value.sends_nothing())
    }

    /// The possible writers for the value of the property.
    pub(super) fn values_of(&self, name: &str) -> Vec<Writer<'a>> {
        let base = self.value_of(name);
        let members = &self.writer.members;
        let is_declared = members
            .iter()
            .any(|member| side::property(member.schema, name).is_some());
        if is_declared || self.is_free || self.writer.requires(name) {
            return vec![base];
        }
        let mut values = Vec::new();
        for hint in &self.hints {
            let is_required = side::names(hint.schema, "required").any(|required| required == name);
            match side::property(hint.schema, name) {
                Some(property) if hint.holds => {
                    let mut value = base.clone();
                    value.add((property, place(&hint.at, &["properties", name])));
                    values.push(value);
                }
                Some(_) => values.push(base.clone()),
                None if is_required => values.push(base.clone()),
                None => {}
            }
        }
        for Rule { placed, holds, .. } in self.declared_by_rule() {
            let mut value = base.clone();
            if holds {
                value.add(placed);
            }
            values.push(value);
        }
        values
    }

    /// The possible writers for the values of properties that are not declared by name, each with the pattern of their names.
    pub(super) fn undeclared(&self) -> Vec<(Option<&'a str>, Writer<'a>)> {
        let anything = Writer::of_anything(self.writer.document);
        if self.is_free {
            return vec![(None, anything)];
        }
        let is_closed = self.writer.members.iter().any(|member| {
            let additional = side::additional(member.schema);
            additional.is_some_and(|(value, _)| value == &Value::Bool(false))
                && !side::has_patterns(member.schema)
        });
        if is_closed {
            return Vec::new();
        }
        let rules = self.declared_by_rule();
        let follow = |rule: Rule<'a>| {
            let mut value = anything.clone();
            for other in self.declared_by_rule() {
                value.hint(other.placed, other.holds);
            }
            if rule.holds {
                value.add(rule.placed);
            }
            (rule.pattern, value)
        };
        rules.into_iter().map(follow).collect()
    }

    /// The writer for the properties that the schemas allow without declaring them, if they do not restrict them.
    pub(super) fn unrestricted(&self) -> Option<Writer<'a>> {
        let is_restricted = self.writer.members.iter().any(|member| {
            let keywords = ["additionalProperties", "unevaluatedProperties"].into_iter();
            let mut rules = keywords.filter_map(|keyword| member.schema.get(keyword));
            rules.any(|rule| !is_anything(rule))
        });
        (!is_restricted).then(|| Writer::of_anything(self.writer.document))
    }

    /// The schemas of members and hints for the value of `name`.
    fn value_of(&self, name: &str) -> Writer<'a> {
        let mut value = Writer::of_anything(self.writer.document);
        for Rule { placed, holds, .. } in self.declared_by_rule() {
            value.hint(placed, holds);
        }
        for hint in &self.hints {
            if let Some(property) = side::property(hint.schema, name) {
                let at = place(&hint.at, &["properties", name]);
                value.hint((property, at), hint.holds);
            }
        }
        for Member { schema, at, .. } in &self.writer.members {
            if let Some(property) = side::property(schema, name) {
                value.add((property, place(at, &["properties", name])));
            } else if let Some((additional, keyword)) = side::additional(schema)
                && !side::has_patterns(schema)
            {
                value.add((additional, place(at, &[keyword])));
            }
        }
        value
    }

    /// The schemas for properties without a declared name: those of patterns, and of `additionalProperties` other
    /// than `true`.
    fn declared_by_rule(&self) -> Vec<Rule<'a>> {
        let mut rules = Vec::new();
        let members = self
            .writer
            .members
            .iter()
            .map(|member| (member.schema, &member.at, true));
        let hints = self
            .hints
            .iter()
            .map(|hint| (hint.schema, &hint.at, hint.holds));
        for (schema, at, holds) in members.chain(hints) {
            for (pattern, value) in side::map(schema, "patternProperties") {
                rules.push(Rule {
                    placed: (value, place(at, &["patternProperties", pattern])),
                    holds,
                    pattern: Some(pattern),
                });
            }
            for keyword in ["additionalProperties", "unevaluatedProperties"] {
                if let Some(value @ Value::Object(keywords)) = schema.get(keyword)
                    && !keywords.is_empty()
                {
                    rules.push(Rule {
                        placed: (value, place(at, &[keyword])),
                        holds,
                        pattern: None,
                    });
                }
            }
        }
        rules
    }

    fn schemas(&self) -> impl Iterator<Item = (&'a Keywords, &Rc<str>)> {
        let members = self
            .writer
            .members
            .iter()
            .map(|member| (member.schema, &member.at));
        members.chain(self.hints.iter().map(|hint| (hint.schema, &hint.at)))
    }
}
