//! Encodes JSON with the latest version of a subject.

use std::sync::Arc;

use flotilla_client::Client;
use flotilla_client::internal::subjects::{GetSubjectVersionRequest, call};
use flotilla_formats::{EncodeError, Part, SchemaKey};
use flotilla_types::{ErrorCode, SchemaId, SchemaType, SubjectName, TopicName};

use crate::{Decoder, EncoderError, RegisteredSchema};

/// Keeps the version that was the latest when it was created. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Encoder {
    schema: Arc<RegisteredSchema>,
    /// The message of a Protobuf schema. `None` for its first one.
    message: Option<Arc<str>>,
}

impl Encoder {
    /// For the subject `TOPIC-key` or `TOPIC-value`.
    pub async fn for_topic(
        client: &Client,
        topic: &TopicName,
        part: Part,
    ) -> Result<Self, EncoderError> {
        let subject = match part {
            Part::Key => SubjectName::of_keys(topic),
            Part::Value => SubjectName::of_values(topic),
        };
        Self::for_subject(&Decoder::new(client.clone()), subject).await
    }

    /// Uses the client and the cache of `decoder`, so a schema is parsed only once.
    pub async fn for_subject(
        decoder: &Decoder,
        subject: SubjectName,
    ) -> Result<Self, EncoderError> {
        let request = GetSubjectVersionRequest {
            subject: subject.to_string(),
            ..Default::default()
        };
        let version = match call(decoder.client(), request).await {
            Ok(response) => response.version,
            Err(error) if error.code() == ErrorCode::UnknownSchema => None,
            Err(error) => return Err(EncoderError::Subject(error)),
        };
        let version = version.ok_or(EncoderError::NoSchema { subject })?;
        let schema = decoder
            .schema(SchemaKey::Id(SchemaId::new(version.id)))
            .await;
        Ok(Self {
            schema: schema.map_err(EncoderError::Schema)?,
            message: None,
        })
    }

    /// Encodes this message of a Protobuf schema instead of the first one.
    #[must_use]
    pub fn with_message(self, message: &str) -> Self {
        Self {
            message: Some(message.into()),
            ..self
        }
    }

    pub fn id(&self) -> SchemaId {
        self.schema.id
    }

    pub fn schema_type(&self) -> SchemaType {
        self.schema.schema.schema_type()
    }

    /// Returns the payload with its prefix. Must not run on a thread that serves requests.
    pub fn encode(&self, json: &[u8]) -> Result<Vec<u8>, EncodeError> {
        let RegisteredSchema { id, schema } = &*self.schema;
        match &self.message {
            Some(message) => schema.from_json_as(*id, message, json),
            None => schema.from_json(*id, json),
        }
    }
}
