//! Limits the size of the schemas that references apply to one value.
//!
//! A few references can represent a schema of any size, if each definition refers to the next one twice. Therefore
//! the targets are counted as if they replaced the references. The limit keeps validation and comparison fast.
//! Schemas of properties and items apply to other values and are not counted. A type may therefore refer to itself
//! there.

use serde_json::Value;

use crate::SchemaError;
use crate::document::{Document, linked};
use crate::keywords::Keyword;
use crate::limits::{SCHEMA_REFERENCES_DEPTH_MAX, SCHEMA_REFERRED_NODES_MAX};
use crate::subschemas::subschemas;

/// Returns an error if references form a loop without a property or an item, or if their targets are too large.
/// Otherwise returns the total size of the targets.
pub(crate) fn check(document: &Document) -> Result<usize, SchemaError> {
    let mut reach = Reach {
        document,
        known: document.targets.iter().map(|_| Known::Nothing).collect(),
        nodes: 0,
    };
    reach.sum_up(&document.root, "")?;
    for target in &document.targets {
        reach.sum_up(&target.schema, &target.at)?;
    }
    Ok(reach.nodes)
}

struct Reach<'a> {
    document: &'a Document,
    /// The state of each target.
    known: Vec<Known>,
    /// Number of values in the targets of all references.
    nodes: usize,
}

#[derive(Clone, Copy)]
enum Known {
    Nothing,
    IsBeingMeasured,
    Extent(Extent),
}

/// The size of everything that applies to one value.
#[derive(Clone, Copy)]
struct Extent {
    nodes: usize,
    /// Length of the longest chain of references.
    depth: usize,
}

impl Reach<'_> {
    /// Adds the size of the targets of all references in `schema`.
    fn sum_up(&mut self, schema: &Value, at: &str) -> Result<(), SchemaError> {
        if let Some(target) = linked(schema) {
            let extent = self.target(target, 0, at)?;
            self.nodes += extent.nodes;
            if self.nodes > SCHEMA_REFERRED_NODES_MAX {
                let pointer = self.document.targets[target].at.clone();
                return Err(SchemaError::TooManyReferences { pointer });
            }
            return Ok(());
        }
        let inner = subschemas(schema, at, self.document.draft);
        inner
            .iter()
            .try_for_each(|inner| self.sum_up(inner.schema, &inner.at))
    }

    /// The extent of a target that was reached through `depth` references.
    fn target(&mut self, target: usize, depth: usize, from: &str) -> Result<Extent, SchemaError> {
        let too_deep = || SchemaError::TooManyReferences {
            pointer: from.to_owned(),
        };
        if depth == SCHEMA_REFERENCES_DEPTH_MAX {
            return Err(too_deep());
        }
        let place = &self.document.targets[target];
        let extent = match self.known[target] {
            Known::Extent(extent) => extent,
            Known::IsBeingMeasured => {
                let pointer = place.at.clone();
                return Err(SchemaError::ReferenceLoop { pointer });
            }
            Known::Nothing => {
                self.known[target] = Known::IsBeingMeasured;
                let mut extent = self.extent(&place.schema, depth + 1, &place.at)?;
                extent.depth += 1;
                self.known[target] = Known::Extent(extent);
                extent
            }
        };
        if depth + extent.depth > SCHEMA_REFERENCES_DEPTH_MAX {
            return Err(too_deep());
        }
        Ok(extent)
    }

    fn extent(&mut self, schema: &Value, depth: usize, at: &str) -> Result<Extent, SchemaError> {
        if let Some(target) = linked(schema) {
            return self.target(target, depth, at);
        }
        let mut extent = Extent {
            nodes: 1 + own_nodes(schema),
            depth: 0,
        };
        for inner in subschemas(schema, at, self.document.draft) {
            if Keyword::applies_in_place(inner.keyword) {
                let inner = self.extent(inner.schema, depth, &inner.at)?;
                extent.nodes = extent.nodes.saturating_add(inner.nodes);
                extent.depth = extent.depth.max(inner.depth);
            }
        }
        Ok(extent)
    }
}

/// Number of values in the keywords of a schema, without nested schemas.
fn own_nodes(schema: &Value) -> usize {
    let Value::Object(keywords) = schema else {
        return 0;
    };
    let size = |value: &Value| match value {
        Value::Array(items) => items.len(),
        Value::Object(members) => members.len(),
        _ => 1,
    };
    keywords.values().map(size).sum()
}
