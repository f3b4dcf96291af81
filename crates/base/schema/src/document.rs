//! A reduced schema: only the parts that affect validation, with the schemas that it references.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use crate::SchemaError;
use crate::draft::Draft;

/// The only key of a link, which stands for a target in a reduced schema. It cannot occur otherwise, because
/// schemas that contain it are refused.
pub(crate) const TARGET: &str = "\u{fdd0}target";

pub(crate) struct Document {
    pub(crate) draft: Draft,
    pub(crate) root: Value,
    /// Whether the schema contains references, including those in parts that do not affect validation.
    pub(crate) has_references: bool,
    /// The targets of references, without duplicates.
    pub(crate) targets: Vec<Target>,
    /// Whether the first release can read the schema and validates in the same way.
    pub(crate) is_read_at_first: bool,
    /// Number of JSON values in the targets of all references, as counted by `reach`.
    pub(crate) referred_nodes: usize,
    /// The compiled size of each regular expression, in bytes.
    pub(crate) programs: BTreeMap<String, usize>,
    /// Why some regular expressions are not in `programs`. These must not be compiled.
    pub(crate) unsupported_pattern: Option<SchemaError>,
}

pub(crate) struct Target {
    /// The position in the original schema.
    pub(crate) at: String,
    pub(crate) schema: Value,
}

/// A reduced schema that stands for the target with this number.
pub(crate) fn link(target: usize) -> Value {
    Value::Object(Map::from_iter([(TARGET.to_owned(), target.into())]))
}

/// The number of the target for which a reduced schema stands.
pub(crate) fn linked(schema: &Value) -> Option<usize> {
    let target = schema.as_object()?.get(TARGET)?.as_u64()?;
    usize::try_from(target).ok()
}

impl Document {
    /// Replaces links to schemas that accept everything or nothing by these schemas, because the handling of
    /// properties depends on it. No target may refer directly to itself.
    pub(crate) fn without_trivial_links(self) -> Self {
        let is_trivial = |schema: &Value| match schema {
            Value::Object(keywords) => keywords.is_empty(),
            _ => true,
        };
        let targets = self.targets.iter();
        let followed = targets.map(|target| self.follow(&target.schema).0.clone());
        let trivial: Vec<_> = followed
            .map(|schema| is_trivial(&schema).then_some(schema))
            .collect();
        if trivial.iter().all(Option::is_none) {
            return self;
        }
        let replaced = |schema: Value| replace_links(schema, &trivial);
        let targets = self.targets.into_iter().map(|target| Target {
            schema: replaced(target.schema),
            ..target
        });
        Self {
            targets: targets.collect(),
            root: replaced(self.root),
            ..self
        }
    }

    /// The schema itself and all its targets.
    pub(crate) fn schemas(&self) -> impl Iterator<Item = &Value> {
        let targets = self.targets.iter().map(|target| &target.schema);
        std::iter::once(&self.root).chain(targets)
    }

    /// Total number of JSON values in these schemas.
    pub(crate) fn nodes(&self) -> usize {
        self.schemas().map(nodes).sum()
    }

    /// Follows links. Returns the schema, and its position if it is a target.
    pub(crate) fn follow<'a>(&'a self, schema: &'a Value) -> (&'a Value, Option<&'a str>) {
        let mut followed = (schema, None::<&str>);
        // No target leads to itself.
        while let Some(target) = linked(followed.0) {
            let target = &self.targets[target];
            followed = (&target.schema, Some(&target.at));
        }
        followed
    }
}

/// Replaces links in the schema by the given schemas.
fn replace_links(schema: Value, by_target: &[Option<Value>]) -> Value {
    if let Some(target) = linked(&schema) {
        return by_target[target].clone().unwrap_or(schema);
    }
    match schema {
        Value::Array(items) => {
            let items = items.into_iter();
            items.map(|item| replace_links(item, by_target)).collect()
        }
        Value::Object(members) => {
            let members = members.into_iter();
            let replaced = members.map(|(key, value)| (key, replace_links(value, by_target)));
            Value::Object(replaced.collect())
        }
        scalar => scalar,
    }
}

/// Number of JSON values in a value, including itself.
pub(crate) fn nodes(value: &Value) -> usize {
    match value {
        Value::Array(items) => 1 + items.iter().map(nodes).sum::<usize>(),
        Value::Object(members) => 1 + members.values().map(nodes).sum::<usize>(),
        _ => 1,
    }
}
