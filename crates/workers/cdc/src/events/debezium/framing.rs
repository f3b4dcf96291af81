//! How the payloads of a table's events become keys and values.

use std::sync::Arc;

use bytes::Bytes;
use flotilla_cdc_config::AvroOptions;
use flotilla_transforms::{AvroSchema, TransformError};

use super::Frame;
use super::metadata::Metadata;
use crate::events::json::{KEPT_BYTES_MAX, take};
use crate::json::in_connect_order;

/// Enough for the [`Metadata`] of an event in Avro, unless the names in it are long.
const METADATA_BYTES: usize = 192;

/// How Avro concerns the events of tables.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct AvroParts {
    /// Set if keys are written as Avro at once, because no transformation needs them.
    pub(crate) key: Option<AvroOptions>,
    /// The same for values.
    pub(crate) value: Option<AvroOptions>,
    /// Values become Avro here or after their transformation. Unlike JSON, it cannot have null in a required field.
    pub(crate) has_strict_values: bool,
}

pub(super) enum Framing {
    Json(Frame),
    /// The error is that of each event.
    Avro(Result<Arc<AvroSchema>, TransformError>),
}

impl Framing {
    pub(super) fn avro(schema: &serde_json::Value, options: AvroOptions) -> Self {
        Self::Avro(AvroSchema::of_json(&in_connect_order(schema), options).map(Arc::new))
    }

    pub(super) fn avro_schema(&self) -> Option<Arc<AvroSchema>> {
        match self {
            Self::Avro(Ok(schema)) => Some(Arc::clone(schema)),
            Self::Avro(Err(_)) | Self::Json(_) => None,
        }
    }

    pub(super) fn around(&self, payload: &[u8]) -> Result<Bytes, TransformError> {
        match self {
            Self::Json(frame) => Ok(frame.around(payload)),
            Self::Avro(schema) => schema.as_ref().map_err(Clone::clone)?.encode(payload),
        }
    }

    /// Prepares a buffer for the beginning of an envelope in JSON, up to the end of its rows.
    pub(super) fn begin(&self, buffer: &mut Vec<u8>) {
        buffer.clear();
        if let Self::Json(frame) = self {
            buffer.extend_from_slice(&frame.start);
        }
    }

    /// Completes the envelope, and takes it out of the buffer.
    pub(super) fn finish(
        &self,
        buffer: &mut Vec<u8>,
        metadata: &Metadata<'_>,
    ) -> Result<Bytes, TransformError> {
        match self {
            Self::Json(frame) => {
                metadata.write_json(buffer);
                buffer.push(b'}');
                buffer.extend_from_slice(frame.end);
                Ok(take(buffer))
            }
            Self::Avro(schema) => {
                let schema = schema.as_ref().map_err(Clone::clone)?;
                let mut body = Vec::with_capacity(buffer.len() + METADATA_BYTES);
                let encoded = schema.encode_first_fields(buffer, &mut body);
                buffer.clear();
                buffer.shrink_to(KEPT_BYTES_MAX);
                encoded?;
                metadata.write_avro(&mut body);
                Ok(body.into())
            }
        }
    }
}
