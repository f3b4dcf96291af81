//! Avro, Protobuf and JSON Schema behind one type, and the frame with which a record names its schema.
//!
//! This crate does no I/O, and knows neither subjects nor topics. Callers control the cost of parsing, comparing and decoding,
//! so these must not run on threads that serve requests.

mod cache;
mod decimals;
mod error;
mod framing;
mod json_schema;
mod json_shape;
mod message_type;
mod part;
mod resolved;
mod schema;
mod stored_only;

#[cfg(test)]
mod registry_test;

pub use cache::Cache;
pub use decimals::Decimals;
pub use error::{DecodeError, EncodeError, ParseError};
pub use framing::{Framed, FramingError, SchemaKey, prefix};
pub use message_type::MessageType;
pub use part::Part;
pub use resolved::ResolvedForm;
pub use schema::{Schema, avro_body, avro_value};
