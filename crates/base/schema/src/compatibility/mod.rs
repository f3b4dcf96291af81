//! Checks whether a new version of a schema is compatible with the previous one.
//!
//! *The reader reads the writer* if the schema of the reader accepts every value that a producer sends according to
//! the schema of the writer. Such a producer sends only values that the schema accepts. Its objects contain only
//! properties that the schema **declares**: by name, by pattern, or by an `additionalProperties` other than `true`.
//! It follows one branch of a `oneOf`, and one or more of an `anyOf`. If a schema declares no properties at all,
//! its objects may contain any properties.
//!
//! | mode | reads | written by |
//! |---|---|---|
//! | `backward` | the newer schema | producers of the older |
//! | `forward` | the older schema | producers of the newer |
//! | `full` | both | both |
//! | `none` | nothing is compared | |
//!
//! | part of the reader's schema | holds when the writer's |
//! |---|---|
//! | `type`, `enum`, `const` | values are among the reader's |
//! | bounds, lengths, counts | are as narrow, or narrower |
//! | `multipleOf` | is a multiple of the reader's |
//! | `pattern`, `patternProperties`, `contains` | is equal |
//! | `required` | requires the same |
//! | `properties` | property of that name is read, if it can be sent |
//! | `additionalProperties` | other declared properties are read by it |
//! | `items` and their like | items at the same places are read |
//! | `allOf` | is read by each member |
//! | `anyOf` | is read by some branch, for every branch of its own |
//! | `oneOf` | the same, and nothing in it can be valid under a second branch |
//! | `not`, `if`, `dependent…`, `unevaluated…` | is equal, or cannot meet it |
//!
//! These rules intentionally differ from those of registries that assume that producers of an open schema send
//! arbitrary properties. There, declaring an optional property breaks compatibility unless the schema was closed.
//! Here it is compatible in both directions, because no producer has sent this property before.
//!
//! References are followed on both sides. A recursive type is compared once with the values that producers send in
//! its place.
//!
//! The check is sound but not complete: if it cannot show that schemas are compatible, they count as incompatible.
//! Equal parts are always compatible, and annotations are not compared.

mod arrays;
mod choices;
mod classes;
mod conditions;
mod finite;
mod judge;
mod objects;
mod seen;
mod side;
mod types;
mod values;
mod writer;

#[cfg(test)]
mod follows_test;
#[cfg(test)]
mod references_test;
#[cfg(test)]
mod rules_test;

use std::fmt;

use flotilla_types::SchemaCompatibility;

use crate::Schema;
use crate::limits::VIOLATIONS_MAX;
use crate::pointer::DisplayPointer;
use crate::validation::violation::write_list;
use judge::{Judge, Reads};

/// A reason for which two schemas are not compatible.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Incompatibility {
    /// JSON pointer into the newer schema, or into the older one for parts that the newer one does not have.
    pub pointer: String,
    /// The difference between the accepted values.
    pub message: String,
}

/// The reasons for which two schemas are not compatible, at most `VIOLATIONS_MAX`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Incompatibilities(pub Vec<Incompatibility>);

impl fmt::Display for Incompatibility {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", DisplayPointer(&self.pointer), self.message)
    }
}

impl fmt::Display for Incompatibilities {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_list(f, &self.0)
    }
}

impl std::error::Error for Incompatibilities {}

/// Checks whether `newer` may replace `older`.
pub fn check_compatible(
    mode: SchemaCompatibility,
    older: &Schema,
    newer: &Schema,
) -> Result<(), Incompatibilities> {
    let (backward, forward) = match mode {
        SchemaCompatibility::None => (false, false),
        SchemaCompatibility::Backward => (true, false),
        SchemaCompatibility::Forward => (false, true),
        SchemaCompatibility::Full => (true, true),
    };
    let mut found = Vec::new();
    if backward {
        found.extend(Judge::compare(newer, older, Reads::Older));
    }
    if forward {
        found.extend(Judge::compare(older, newer, Reads::Newer));
    }
    found.dedup();
    found.truncate(VIOLATIONS_MAX);
    if found.is_empty() {
        Ok(())
    } else {
        Err(Incompatibilities(found))
    }
}

/// Checks whether `reader` accepts everything that producers of `writer` send, for the versions of a subject.
///
/// Unlike for a topic, an object that `writer` leaves open must stay open: serializers write every value that is valid.
pub fn check_reads(reader: &Schema, writer: &Schema) -> Result<(), Incompatibilities> {
    let found = Judge::compare(reader, writer, Reads::Writer);
    if found.is_empty() {
        Ok(())
    } else {
        Err(Incompatibilities(found))
    }
}
