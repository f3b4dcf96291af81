//! Calls to the schema registry, with the rights of the connector's owner.

use bytes::Bytes;
use flotilla_client::internal::subjects::{
    DescribeSubjectRequest, GetRegisteredSchemaRequest, RegisterSubjectVersionRequest,
    RegisterSubjectVersionResponse, SchemaSource, call,
};
use flotilla_client::{ApiError, Client, ClientError, ErrorCode};
use flotilla_transforms::AvroSchema;
use flotilla_types::{SchemaId, SchemaType, SubjectName};
use serde_json::Value;

use super::fields::have_same_meaning;

pub(crate) struct Registry {
    client: Client,
}

/// A schema of the registry.
pub(crate) struct Registered {
    pub(crate) id: SchemaId,
    pub(crate) source: SchemaSource,
    /// `None` if it has another format.
    pub(crate) avro: Option<flotilla_avro::Schema>,
}

impl Registry {
    pub(crate) fn new(client: Client) -> Self {
        Self { client }
    }

    /// `None` if the id is unknown.
    pub(crate) async fn schema(&self, id: SchemaId) -> Result<Option<Registered>, ClientError> {
        let request = GetRegisteredSchemaRequest {
            id: id.get(),
            include_dependencies: true,
            ..GetRegisteredSchemaRequest::default()
        };
        let response = match call(&self.client, request).await {
            Err(error) if error.code() == ErrorCode::UnknownSchema => return Ok(None),
            response => response?,
        };
        let source = response
            .schema
            .and_then(|schema| schema.source)
            .unwrap_or_default();
        let dependencies = response.dependencies.iter();
        let references = dependencies.map(|schema| (schema.name.as_str(), schema.text.as_str()));
        let avro = if source.schema_type == SchemaType::Avro.as_str() {
            let parsed = flotilla_avro::Schema::parse(&source.text, &Vec::from_iter(references));
            Some(parsed.map_err(|error| {
                let message = format!("this release cannot parse schema {id}: {error}");
                ApiError::new(ErrorCode::SchemaInvalid, message)
            })?)
        } else {
            None
        };
        Ok(Some(Registered { id, source, avro }))
    }

    /// The first of these schemas with whose id keys of the schema `own` can be written.
    pub(crate) async fn find_for_keys(
        &self,
        ids: impl IntoIterator<Item = SchemaId>,
        own: &AvroSchema,
    ) -> Result<Option<Registered>, ClientError> {
        for id in ids {
            let schema = self.schema(id).await?;
            if let Some(schema) = schema.filter(|schema| schema.stands_for(own)) {
                return Ok(Some(schema));
            }
        }
        Ok(None)
    }

    /// The id of the latest version that is not deleted.
    pub(crate) async fn latest_id(
        &self,
        subject: &SubjectName,
    ) -> Result<Option<SchemaId>, ClientError> {
        let request = DescribeSubjectRequest {
            subject: Some(subject.to_string()),
        };
        let described = call(&self.client, request)
            .await?
            .subject
            .unwrap_or_default();
        let latest = described.versions.iter().rfind(|version| !version.deleted);
        Ok(latest.map(|version| SchemaId::new(version.id)))
    }

    /// Also keeps the subject from being deleted permanently while the connector exists.
    pub(crate) async fn register(
        &self,
        subject: &SubjectName,
        source: SchemaSource,
        connector: &str,
    ) -> Result<RegisterSubjectVersionResponse, ClientError> {
        let request = RegisterSubjectVersionRequest {
            subject: subject.to_string(),
            source: Some(source),
            normalize: false,
            connector: Some(connector.to_owned()),
            version: None,
        };
        call(&self.client, request).await
    }
}

impl Registered {
    /// Whether it reads the bodies of `own` as the same values.
    fn stands_for(&self, own: &AvroSchema) -> bool {
        let (Some(avro), Ok(parsed)) = (&self.avro, own.parsed()) else {
            return false;
        };
        let json = |text| serde_json::from_str::<Value>(text).unwrap_or_default();
        avro.same_encoding(parsed) && have_same_meaning(&json(own.text()), &json(&self.source.text))
    }
}

/// A key or a value as it is stored.
pub(crate) fn framed(id: SchemaId, body: &[u8]) -> Bytes {
    [&flotilla_formats::prefix(id), body].concat().into()
}
