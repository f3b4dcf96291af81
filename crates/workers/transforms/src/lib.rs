//! The transformations, predicates and converters of Kafka Connect, for change capture.
//!
//! ```text
//!   JSON with its schema ──► Datum ──► steps of the chain ──► converter ──► bytes
//! ```
//!
//! Results are equal to those of Kafka Connect 4.4 and Debezium 3.7, and a record that they refuse is refused here too.
//! `docs/transformations.md` lists the exceptions. Errors never contain values, because a later step may have to hide them.
//!
//! This crate is deterministic, and knows neither databases nor brokers.

mod converters;
mod datum;
mod decimal;
mod edits;
mod envelope;
mod error;
mod fields;
mod java;
pub mod limits;
mod record;
mod scalar;
mod schema;
mod steps;
mod transformer;

pub use converters::{AvroSchema, AvroSchemas, Encoding, Encodings};
pub use error::TransformError;
pub use record::{Headers, Record};
pub use transformer::{Handover, Transformer};
