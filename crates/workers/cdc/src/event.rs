//! Records that a connector writes.

use bytes::Bytes;
use flotilla_formats::{avro_body, avro_value};
use flotilla_transforms::{AvroSchema, AvroSchemas};

/// Limit of the JSON of an Avro key or value. JSON needs up to six bytes for a character.
pub(crate) const DECODED_BYTES_MAX: usize = 128 << 20;

/// A record for a topic. Records with the same key go to the same partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Event {
    pub(crate) topic: String,
    pub(crate) key: Option<Bytes>,
    /// `None` is a tombstone.
    pub(crate) value: Option<Bytes>,
    pub(crate) headers: Vec<(String, Option<Bytes>)>,
    /// Default: the time of the change.
    pub(crate) timestamp_ms: Option<i64>,
    /// Overrides the partition of the key.
    pub(crate) partition: Option<u32>,
    /// The parts that are Avro and still lack the id of their schema.
    pub(crate) avro: AvroSchemas,
}

/// Why a change cannot be written as an event. The row goes to the dead-letter topic.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub(crate) struct EventError(pub(crate) String);

/// These return `None` if a part does not match its schema. They leave other parts than Avro as they are.
impl Event {
    /// With JSON in place of Avro. It keeps its schemas, for [`Self::into_encoded`].
    pub(crate) fn into_decoded(self) -> Option<Self> {
        self.converted(to_json)
    }

    pub(crate) fn into_encoded(self) -> Option<Self> {
        self.converted(from_json)
    }

    /// The key that [`Self::into_decoded`] would give it.
    pub(crate) fn decoded_key(&self) -> Option<Bytes> {
        self.converted_key(to_json)
    }

    /// The key that [`Self::into_encoded`] would give it.
    pub(crate) fn encoded_key(&self) -> Option<Bytes> {
        self.converted_key(from_json)
    }

    fn converted(mut self, convert: Convert) -> Option<Self> {
        for (schema, bytes) in [
            (&self.avro.key, &mut self.key),
            (&self.avro.value, &mut self.value),
        ] {
            if let (Some(schema), Some(bytes)) = (schema, bytes) {
                *bytes = convert(schema, bytes)?;
            }
        }
        Some(self)
    }

    fn converted_key(&self, convert: Convert) -> Option<Bytes> {
        let key = self.key.as_ref()?;
        match &self.avro.key {
            Some(schema) => convert(schema, key),
            None => Some(key.clone()),
        }
    }
}

type Convert = fn(&AvroSchema, &[u8]) -> Option<Bytes>;

fn to_json(schema: &AvroSchema, body: &[u8]) -> Option<Bytes> {
    let schema = schema.parsed().ok()?;
    let json = schema.to_json(&avro_value(schema, body), DECODED_BYTES_MAX);
    json.ok().map(Bytes::from)
}

fn from_json(schema: &AvroSchema, json: &[u8]) -> Option<Bytes> {
    let schema = schema.parsed().ok()?;
    let value = schema.from_json(json).ok()?;
    Some(Bytes::copy_from_slice(avro_body(schema, &value)))
}
