//! Lets a verification see Avro as JSON. The rows of the table are encoded and decoded again, so that both sides have one form.

use std::collections::BTreeMap;

use bytes::Bytes;
use flotilla_cdc_config::ConnectorSettings;
use flotilla_client::{ClientError, ConsumerRecord, ErrorCode};
use flotilla_formats::{Framed, SchemaKey};
use flotilla_types::SchemaId;

use crate::avro::{Registry, framed};
use crate::event::{DECODED_BYTES_MAX, Event};

/// Other programs can write any number of ids to a topic.
const SCHEMAS_MAX: usize = 256;
/// Stands for a value that cannot be decoded. No event has this form.
const UNREADABLE: Bytes = Bytes::from_static(b"false");

/// Decodes the records of a topic, if the connector writes Avro.
pub(crate) struct RecordDecoder {
    registry: Registry,
    has_avro_keys: bool,
    has_avro_values: bool,
    /// `None` if the id is not that of an Avro schema which the owner may read.
    schemas: BTreeMap<SchemaId, Option<flotilla_avro::Schema>>,
    /// The ids in the keys so far, the latest last.
    key_ids: Vec<SchemaId>,
    /// Number of records whose keys cannot be decoded.
    pub(crate) unreadable_keys: u64,
}

impl RecordDecoder {
    pub(crate) fn new(registry: Registry, settings: &ConnectorSettings) -> Self {
        let converters = settings.chain.as_ref().map(|chain| chain.converters);
        Self {
            registry,
            has_avro_keys: converters.is_some_and(|converters| converters.key.avro().is_some()),
            has_avro_values: converters.is_some_and(|converters| converters.value.avro().is_some()),
            schemas: BTreeMap::new(),
            key_ids: Vec::new(),
            unreadable_keys: 0,
        }
    }

    /// Replaces Avro with its JSON. A record whose key cannot be decoded loses it, and so belongs to no row.
    pub(crate) async fn decode(&mut self, record: &mut ConsumerRecord) -> Result<(), ClientError> {
        if self.has_avro_keys
            && let Some(key) = record.key.take()
        {
            match self.json_of(&key).await? {
                Some((id, json)) => {
                    self.note_key_id(id);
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
        let stored = self.key_ids.iter().rev().find_map(|id| {
            let schema = self.schemas.get(id)?.as_ref()?;
            let body = schema.from_json(&json).ok()?;
            let is_same = schema.to_json(&body, DECODED_BYTES_MAX).ok()?.as_bytes() == json;
            is_same.then(|| framed(*id, &body))
        });
        event.key = Some(stored?);
        Some(event)
    }

    async fn json_of(&mut self, bytes: &[u8]) -> Result<Option<(SchemaId, Bytes)>, ClientError> {
        let Ok(framed) = Framed::parse(bytes, None) else {
            return Ok(None);
        };
        let SchemaKey::Id(id) = framed.schema else {
            return Ok(None);
        };
        if !self.schemas.contains_key(&id) {
            Box::pin(self.load(id)).await?;
        }
        let schema = self.schemas.get(&id).and_then(Option::as_ref);
        let json = schema.and_then(|schema| schema.to_json(framed.body(), DECODED_BYTES_MAX).ok());
        Ok(json.map(|json| (id, json.into())))
    }

    async fn load(&mut self, id: SchemaId) -> Result<(), ClientError> {
        let registered = match self.registry.schema(id).await {
            Err(error)
                if matches!(
                    error.code(),
                    ErrorCode::PermissionDenied | ErrorCode::InvalidArgument
                ) =>
            {
                None
            }
            registered => registered?,
        };
        if self.schemas.len() >= SCHEMAS_MAX {
            self.schemas.retain(|id, _| self.key_ids.contains(id));
        }
        self.schemas
            .insert(id, registered.and_then(|schema| schema.avro));
        Ok(())
    }

    fn note_key_id(&mut self, id: SchemaId) {
        if self.key_ids.last() == Some(&id) {
            return;
        }
        self.key_ids.retain(|known| *known != id);
        self.key_ids.push(id);
        if self.key_ids.len() > SCHEMAS_MAX / 2 {
            self.key_ids.remove(0);
        }
    }
}
