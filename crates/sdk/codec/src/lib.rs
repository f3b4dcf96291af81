//! Decodes records to JSON and encodes JSON as records, with the schemas of the registry.
//!
//! Schemas are read through the public client, with its rights. This crate does not depend on the broker.
//!
//! [`Decoder::decode`] is for one payload. For many, get their [`Schemas`] with [`Decoder::load`], and use these in one call of
//! `flotilla_compute::run`.

mod decoder;
mod encoder;
mod error;
pub mod limits;
mod record_encoder;
mod record_part;
mod schemas;

pub use decoder::Decoder;
pub use encoder::Encoder;
pub use error::{DecodeError, EncoderError};
pub use flotilla_formats::{
    Decimals, DecodeError as PayloadError, EncodeError, Framed, FramingError, MessageType, Part,
    Schema, SchemaKey,
};
pub use record_encoder::{RecordEncodeError, RecordEncoder};
pub use record_part::RecordPart;
pub use schemas::{Decoded, RegisteredSchema, Schemas};
