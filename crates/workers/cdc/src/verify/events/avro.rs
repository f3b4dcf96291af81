//! Lets a verification see Avro as JSON. The rows of the table are encoded and decoded again, so that both sides have one form.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use flotilla_cdc_config::ConnectorSettings;
use flotilla_client::{Client, ConsumerRecord};
use flotilla_codec::{DecodeError, Decoder, RegisteredSchema};
use flotilla_formats::{Framed, SchemaKey};
use flotilla_types::SchemaType;

use crate::error::CaptureError;
use crate::event::{DECODED_BYTES_MAX, Event};

/// Other programs can write any number of ids to a topic.
const SCHEMAS_MAX: usize = 128;
/// Stands for a value that cannot be decoded. No event has this form.
const UNREADABLE: Bytes = Bytes::from_static(b"false");

/// Decodes the records of a topic, if the connector writes Avro.
pub(crate) struct RecordDecoder {
    decoder: Decoder,
    has_avro_keys: bool,
    has_avro_values: bool,
    /// Ids that the registry does not have, or that the owner may not read.
    unreadable_ids: BTreeSet<SchemaKey>,
    /// The schemas of the keys so far, the latest last.
    key_schemas: Vec<Arc<RegisteredSchema>>,
    /// Number of records whose keys cannot be decoded.
    pub(crate) unreadable_keys: u64,
}

impl RecordDecoder {
    pub(crate) fn new(client: Client, settings: &ConnectorSettings) -> Self {
        let converters = settings.chain.as_ref().map(|chain| chain.converters);
        Self {
            decoder: Decoder::new(client),
            has_avro_keys: converters.is_some_and(|converters| converters.key.avro().is_some()),
            has_avro_values: converters.is_some_and(|converters| converters.value.avro().is_some()),
            unreadable_ids: BTreeSet::new(),
            key_schemas: Vec::new(),
            unreadable_keys: 0,
        }
    }

    /// Replaces Avro with its JSON. A record whose key cannot be decoded loses it, and so belongs to no row.
    pub(crate) async fn decode(&mut self, record: &mut ConsumerRecord) -> Result<(), CaptureError> {
        if self.has_avro_keys
            && let Some(key) = record.key.take()
        {
            match self.json_of(&key).await? {
                Some((schema, json)) => {
                    self.note_key_schema(schema);
                    record.key = Some(json);
                }
                None => self.unreadable_keys += 1,
            }
        }
        if self.has_avro_values
            && let Some(value) = &mut record.value
        {
            *value = self
                .json_of(value)
                .await?
                .map_or(UNREADABLE, |(_, json)| json);
        }
        Ok(())
    }

    /// Gives the event of a former key the bytes that this key has in the topic. `None` if no schema of the topic's keys fits.
    pub(crate) fn with_former_key(&self, mut event: Event) -> Option<Event> {
        if event.avro.key.take().is_none() {
            return Some(event);
        }
        let json = event.key.take()?;
        let stored = self.key_schemas.iter().rev().find_map(|known| {
            let key = known.schema.from_json(known.id, &json).ok()?;
            let framed = Framed::parse(&key, None).ok()?;
            let decoded = known.schema.to_json(&framed, DECODED_BYTES_MAX).ok()?;
            (decoded.as_bytes() == json).then_some(key)
        });
        event.key = Some(stored?.into());
        Some(event)
    }

    async fn json_of(
        &mut self,
        bytes: &[u8],
    ) -> Result<Option<(Arc<RegisteredSchema>, Bytes)>, CaptureError> {
        let Ok(framed) = Framed::parse(bytes, None) else {
            return Ok(None);
        };
        let Some(known) = self.schema(framed.schema).await? else {
            return Ok(None);
        };
        let json = known.schema.to_json(&framed, DECODED_BYTES_MAX).ok();
        Ok(json.map(|json| (known, json.into())))
    }

    /// `None` if the id is not that of an Avro schema which the owner may read.
    async fn schema(
        &mut self,
        id: SchemaKey,
    ) -> Result<Option<Arc<RegisteredSchema>>, CaptureError> {
        if self.unreadable_ids.contains(&id) {
            return Ok(None);
        }
        match self.decoder.schema(id).await {
            Ok(known) => Ok((known.schema.schema_type() == SchemaType::Avro).then_some(known)),
            Err(DecodeError::UnknownSchema { .. } | DecodeError::Denied { .. }) => {
                if self.unreadable_ids.len() >= SCHEMAS_MAX {
                    self.unreadable_ids.clear();
                }
                self.unreadable_ids.insert(id);
                Ok(None)
            }
            Err(error @ DecodeError::Unavailable { .. }) => {
                Err(CaptureError::Transient(error.to_string()))
            }
            Err(error) => Err(CaptureError::Permanent(error.to_string())),
        }
    }

    fn note_key_schema(&mut self, schema: Arc<RegisteredSchema>) {
        self.key_schemas.retain(|known| known.id != schema.id);
        self.key_schemas.push(schema);
        if self.key_schemas.len() > SCHEMAS_MAX {
            self.key_schemas.remove(0);
        }
    }
}
