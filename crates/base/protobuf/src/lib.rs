//! Protobuf schemas for the schema registry: parsing, printing, compatibility, and payloads as JSON.
//!
//! This crate does no I/O. It knows nothing of subjects, schema ids or topics.

mod compatibility;
mod compile;
mod error;
mod full_name;
pub mod limits;
mod payload;
mod print;
mod schema;
mod shape;
mod table;
mod wire;

#[cfg(test)]
mod compatibility_test;
#[cfg(test)]
mod payload_test;
#[cfg(test)]
mod schema_test;

pub use compatibility::Incompatibility;
pub use error::{DecodeError, EncodeError, ParseError, Position, WireError};
pub use payload::indexes::split_indexes;
pub use schema::Schema;
