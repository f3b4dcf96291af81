//! Encodes the key and the value of records with the subjects of their topic.

use flotilla_client::{Client, ProducerRecord, TopicName};
use flotilla_formats::{EncodeError, Part};
use flotilla_types::SchemaId;

use crate::{Encoder, EncoderError};

#[derive(Clone, Debug)]
pub struct RecordEncoder {
    /// `None` if the topic has no subject for keys. They then stay as they are.
    key: Option<Encoder>,
    value: Encoder,
}

#[derive(Debug, thiserror::Error)]
#[error("the {part} cannot be encoded with schema {id}")]
pub struct RecordEncodeError {
    pub part: Part,
    pub id: SchemaId,
    pub source: EncodeError,
}

impl RecordEncoder {
    /// `message` selects the Protobuf message of values.
    pub async fn for_topic(
        client: &Client,
        topic: &TopicName,
        message: Option<&str>,
    ) -> Result<Self, EncoderError> {
        let mut value = Encoder::for_topic(client, topic, Part::Value).await?;
        if let Some(message) = message {
            value = value.with_message(message);
        }
        let key = match Encoder::for_topic(client, topic, Part::Key).await {
            Ok(key) => Some(key),
            Err(EncoderError::NoSchema { .. }) => None,
            Err(error) => return Err(error),
        };
        Ok(Self { key, value })
    }

    /// Replaces the JSON of the record. A tombstone stays one. Must not run on a thread that serves requests.
    pub fn encode(&self, record: &mut ProducerRecord) -> Result<(), RecordEncodeError> {
        let parts = [
            (Part::Key, self.key.as_ref(), &mut record.key),
            (Part::Value, Some(&self.value), &mut record.value),
        ];
        for (part, encoder, payload) in parts {
            let (Some(encoder), Some(payload)) = (encoder, payload) else {
                continue;
            };
            let id = encoder.id();
            let encoded = encode_text(encoder, payload);
            *payload = encoded
                .map_err(|source| RecordEncodeError { part, id, source })?
                .into();
            // A copied header would take precedence over the new prefix.
            record
                .headers
                .retain(|header| header.key != part.header_name());
        }
        Ok(())
    }
}

/// Keys and values are given as text, so a string usually has no quotation marks.
fn encode_text(encoder: &Encoder, text: &[u8]) -> Result<Vec<u8>, EncodeError> {
    let error = match encoder.encode(text) {
        Ok(encoded) => return Ok(encoded),
        Err(error) => error,
    };
    // An invalid object must not become the string of a union.
    let is_structured = matches!(text.trim_ascii_start(), [b'{' | b'[' | b'"', ..]);
    match str::from_utf8(text) {
        Ok(text) if !is_structured => encoder
            .encode(flotilla_json::quoted(text).as_bytes())
            .or(Err(error)),
        _ => Err(error),
    }
}
