//! Schemas that are read and parsed, so that decoding needs no I/O.

use std::collections::BTreeMap;
use std::sync::Arc;

use flotilla_client::ClientError;
use flotilla_formats::{Decimals, Framed, MessageType, Schema, SchemaKey};
use flotilla_types::{SchemaId, SchemaType};

use crate::DecodeError;
use crate::limits::DECODED_BYTES_MAX;

#[derive(Debug)]
pub struct RegisteredSchema {
    pub id: SchemaId,
    pub schema: Schema,
}

/// A key or a value as JSON.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decoded {
    pub json: String,
    pub id: SchemaId,
    pub schema_type: SchemaType,
    pub decimals: Decimals,
    pub message_type: Option<MessageType>,
}

impl Decoded {
    /// The JSON with decimals as numbers.
    pub fn json_for_filter(&self) -> Result<String, DecodeError> {
        let json = self.decimals.json_for_filter(&self.json);
        json.map_err(|error| DecodeError::InvalidPayload {
            id: self.id,
            error: Arc::new(error),
        })
    }
}

/// The schemas of some records, or why they are missing.
#[derive(Clone, Debug, Default)]
pub struct Schemas(BTreeMap<SchemaKey, Result<Arc<RegisteredSchema>, DecodeError>>);

impl RegisteredSchema {
    pub fn decode(
        &self,
        framed: &Framed<'_>,
        json_bytes_max: usize,
    ) -> Result<Decoded, DecodeError> {
        let id = self.id;
        match self.schema.to_json_with_decimals(framed, json_bytes_max) {
            Ok((json, decimals)) => Ok(Decoded {
                json,
                decimals,
                id,
                schema_type: self.schema.schema_type(),
                message_type: self.schema.message_type(framed),
            }),
            Err(error) => Err(DecodeError::InvalidPayload {
                id,
                error: Arc::new(error),
            }),
        }
    }
}

impl Schemas {
    /// Must not run on a thread that serves requests.
    pub fn decode(&self, payload: &[u8], header: Option<&[u8]>) -> Result<Decoded, DecodeError> {
        self.decode_within(payload, header, DECODED_BYTES_MAX)
    }

    /// Like [`decode`](Self::decode), with another limit for the JSON.
    pub fn decode_within(
        &self,
        payload: &[u8],
        header: Option<&[u8]>,
        json_bytes_max: usize,
    ) -> Result<Decoded, DecodeError> {
        let framed = Framed::parse(payload, header)?;
        match self.0.get(&framed.schema) {
            Some(Ok(schema)) => schema.decode(&framed, json_bytes_max),
            Some(Err(error)) => Err(error.clone()),
            None => {
                let message =
                    "the schemas of the records before it take too much memory".to_owned();
                Err(DecodeError::of_call(
                    framed.schema,
                    ClientError::InvalidArgument { message },
                ))
            }
        }
    }

    /// The id of a schema that was read.
    pub fn id_of(&self, key: SchemaKey) -> Option<SchemaId> {
        Some(self.0.get(&key)?.as_ref().ok()?.id)
    }

    pub fn insert(&mut self, key: SchemaKey, schema: Result<Arc<RegisteredSchema>, DecodeError>) {
        self.0.insert(key, schema);
    }
}
