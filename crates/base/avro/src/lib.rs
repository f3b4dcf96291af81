//! Apache Avro: schemas, their compatibility, and values between the binary encoding and JSON.
//!
//! The reference is Java's Avro 1.12, which Confluent's registry uses. All work is bounded by [`limits`]. This crate
//! knows no registry and no framing, and does no I/O.

mod compare;
mod decimal;
mod decode;
mod encode;
mod json;
pub mod limits;
mod name;
mod parse;
mod path;
mod print;
mod schema;
mod shape;
mod types;
pub mod write;

#[cfg(test)]
mod compatibility_test;
#[cfg(test)]
mod generator_test;
#[cfg(test)]
mod java_test;
#[cfg(test)]
mod schema_test;
#[cfg(test)]
mod union_test;
#[cfg(test)]
mod value_test;

pub use compare::{Incompatibility, IncompatibilityKind};
pub use decode::{DecodeError, DecodeErrorKind};
pub use encode::{EncodeError, EncodeErrorKind};
pub use parse::ParseError;
pub use path::Path;
pub use schema::Schema;
