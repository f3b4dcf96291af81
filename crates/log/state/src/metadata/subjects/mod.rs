//! The schema registry: schemas by id, and subjects with their versions. From format level 3 on.
//!
//! - An id never changes its meaning. Only `apply` assigns ids, and the digest of a deleted schema stays.
//! - A schema exists exactly as long as a version has it, and so does every schema that it refers to.
//! - Nothing is parsed here. A node compares a schema with a subject, and proposes it with the revision that it has seen.

mod command;
mod deletion;
mod merge;
#[cfg(test)]
mod model_test;
mod registration;
mod rejection;
mod schema;
mod schema_metadata;
mod stored;
mod subject;
mod table;
mod usage;

pub use command::{Deletion, Import, NewSchema, Registration, SettingsChange, SubjectCommand};
pub use rejection::SubjectRejection;
pub use schema::{RegisteredSchema, SchemaDigest, SchemaReference};
pub use schema_metadata::SchemaMetadata;
pub use subject::{Subject, SubjectSettings, SubjectVersion};
pub use table::SubjectTable;
pub(super) use table::SubjectsImage;
