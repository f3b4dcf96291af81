//! Writes what Confluent's `AvroConverter` writes, apart from the id of the schema.
//!
//! ```text
//!   Connect's schema ──┬─► text      for the registry              once for each schema
//!                      └─► Encoder   JSON payload ──► Avro body    for each record
//! ```

mod encoder;
mod schema_text;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use flotilla_cdc_config::AvroOptions;
use flotilla_json::Node;
use sha2::{Digest as _, Sha256};

use self::encoder::Encoder;
use super::reader::{CACHED_TOPICS_MAX, DEPTH, read_schema};
use crate::datum::Datum;
use crate::error::TransformError;
use crate::scalar::Scalar;
use crate::schema::Schema;

/// The Avro schema of one of Kafka Connect's schemas.
pub struct AvroSchema {
    text: String,
    digest: [u8; 32],
    encoder: Encoder,
    parsed: OnceLock<Result<flotilla_avro::Schema, TransformError>>,
}

/// The schemas of the parts of a record that are Avro.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AvroSchemas {
    pub key: Option<Arc<AvroSchema>>,
    pub value: Option<Arc<AvroSchema>>,
}

/// The latest schema of the keys or of the values of each topic.
#[derive(Default)]
pub(super) struct AvroWriter {
    schemas: BTreeMap<String, (Arc<Schema>, Arc<AvroSchema>)>,
}

impl AvroSchema {
    /// `connect_schema` is as `JsonConverter` writes it.
    pub fn of_json(connect_schema: &str, options: AvroOptions) -> Result<Self, TransformError> {
        let schema = Node::scan(connect_schema, DEPTH).and_then(|node| read_schema(&node));
        let schema = schema.ok_or_else(|| TransformError::new("its schema cannot be read"))?;
        Self::new(&schema, options)
    }

    fn new(schema: &Schema, options: AvroOptions) -> Result<Self, TransformError> {
        let text = schema_text::write(schema, options)?;
        Ok(Self {
            digest: Sha256::digest(&text).into(),
            encoder: Encoder::new(schema, options.null_is_default),
            parsed: OnceLock::new(),
            text,
        })
    }

    pub fn text(&self) -> &str {
        &self.text
    }

    /// Identifies the text.
    pub fn digest(&self) -> &[u8; 32] {
        &self.digest
    }

    /// For decoding and comparing. Writing does not need it.
    pub fn parsed(&self) -> Result<&flotilla_avro::Schema, &TransformError> {
        let parse = || {
            let parsed = flotilla_avro::Schema::parse(&self.text, &[]);
            parsed.map_err(|error| TransformError::new(error.to_string()))
        };
        self.parsed.get_or_init(parse).as_ref()
    }

    /// The body of a record. `payload` is as `JsonConverter` writes it: without spaces, and with the fields in their order.
    pub fn encode(&self, payload: &[u8]) -> Result<Bytes, TransformError> {
        self.encoder.encode(payload).map(Bytes::from)
    }

    /// Appends the beginning of a body. `payload` ends after one of its fields, and the caller writes the other ones.
    pub fn encode_first_fields(
        &self,
        payload: &[u8],
        out: &mut Vec<u8>,
    ) -> Result<(), TransformError> {
        self.encoder.encode_first_fields(payload, out)
    }
}

impl AvroWriter {
    pub(super) fn schema(
        &mut self,
        topic: &str,
        datum: &Datum,
        options: AvroOptions,
    ) -> Result<Arc<AvroSchema>, TransformError> {
        let Some(schema) = &datum.schema else {
            return Err(TransformError::new("it has no schema, which Avro needs"));
        };
        if let Some((known, avro)) = self.schemas.get(topic)
            && known == schema
        {
            return Ok(Arc::clone(avro));
        }
        let avro = Arc::new(AvroSchema::new(schema, options)?);
        if self.schemas.len() >= CACHED_TOPICS_MAX {
            self.schemas.pop_first();
        }
        let cached = (Arc::clone(schema), Arc::clone(&avro));
        self.schemas.insert(topic.to_owned(), cached);
        Ok(avro)
    }
}

impl PartialEq for AvroSchema {
    fn eq(&self, other: &Self) -> bool {
        self.digest == other.digest
    }
}

impl Eq for AvroSchema {}

impl fmt::Debug for AvroSchema {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// The default of a schema, unless it is a number that the JSON of an Avro schema cannot hold.
fn default_of(schema: &Schema) -> Option<&Scalar> {
    schema.default.as_ref().filter(|default| match default {
        Scalar::Float32(number) => number.is_finite(),
        Scalar::Float64(number) => number.is_finite(),
        _ => true,
    })
}
