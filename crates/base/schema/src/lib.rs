//! JSON Schema: parses schemas within limits, validates payloads, and checks the compatibility of versions.
//!
//! A schema refers only to itself and to the schemas that are parsed with it. Nothing is ever downloaded, and regular
//! expressions run in linear time. The `content` keywords do not affect validation, and `format` does so only if the schema
//! contains `x-format-assertion`. This crate does no I/O, and depends neither on clocks nor on topics or
//! connections. No other crate uses the library `jsonschema`.
//!
//! The cost of validation is at most the number of values in the schema times the number of values in the payload.
//! The caller must limit the size of the payload, and must not validate on threads that others wait for.

mod bounded_text;
mod bundle;
mod compatibility;
mod document;
mod draft;
mod error;
mod formats;
mod keywords;
pub mod limits;
mod meta_schema;
mod numbers;
mod patterns;
mod pointer;
mod reach;
mod reduction;
mod references;
mod relaxation;
mod schema;
mod subschemas;
mod unused;
mod validation;

#[cfg(test)]
mod hostile_test;
#[cfg(test)]
mod parse_test;
#[cfg(test)]
mod references_test;
#[cfg(test)]
mod suite_test;
#[cfg(test)]
mod validate_test;

pub use compatibility::{Incompatibilities, Incompatibility, check_compatible, check_reads};
pub use error::SchemaError;
pub use schema::Schema;
pub use unused::Warning;
pub use validation::violation::{Violation, Violations};
