//! Schemas: validation of the records of a topic.

use flotilla_protocol::v1;
use flotilla_types::{Timestamp, TopicName};

use super::Admin;
use crate::ClientError;
use crate::core::Repeat;

/// The result of registering a schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RegisteredSchema {
    /// Version of the schema, from 1.
    pub version: u32,
    /// Whether this call created the version. False if the schema was already the latest version. It is also
    /// false if the call was retried because the first response was lost.
    pub created: bool,
}

/// One version of a topic's schema.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SchemaVersion {
    /// From 1, without gaps.
    pub version: u32,
    /// The JSON Schema as text.
    pub schema: String,
    /// By the clock of the node that accepted it.
    pub created_at: Timestamp,
}

/// The result of checking a schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CheckedSchema {
    /// The version that the schema has or would get.
    pub version: u32,
    /// Whether registering it would create a new version.
    pub is_new: bool,
}

impl Admin {
    /// Registers a new version of a topic's schema, unless the latest version is equal. If `latest_version` is
    /// given, the call fails if the latest version is a different one; 0 means that the topic has no schema.
    pub async fn register_schema(
        &self,
        topic: &TopicName,
        schema: &str,
        latest_version: Option<u32>,
    ) -> Result<RegisteredSchema, ClientError> {
        let registered = self.register_schema_with_warnings(topic, schema, latest_version);
        let (registered, _) = registered.await?;
        Ok(registered)
    }

    /// Like [`register_schema`](Self::register_schema), but also returns warnings about parts of a new schema
    /// that have no effect. For example, a misspelt keyword checks nothing, and an OpenAPI document checks no
    /// record at all.
    pub async fn register_schema_with_warnings(
        &self,
        topic: &TopicName,
        schema: &str,
        latest_version: Option<u32>,
    ) -> Result<(RegisteredSchema, Vec<String>), ClientError> {
        let request = v1::RegisterSchemaRequest {
            topic: topic.to_string(),
            schema: schema.to_owned(),
            latest_version,
        };
        // Registering the latest schema again creates no version, so a retry is safe. With `latest_version`, a
        // retry would conflict with the version that the first attempt has created.
        let repeat = match latest_version {
            None => Repeat::Always,
            Some(_) => Repeat::IfDefinite,
        };
        let response = self.core.call(repeat, request).await?;
        let registered = RegisteredSchema {
            version: response.version,
            created: response.created,
        };
        Ok((registered, response.warnings))
    }

    /// Lists the versions of a topic's schema, oldest first.
    pub async fn list_schemas(&self, topic: &TopicName) -> Result<Vec<SchemaVersion>, ClientError> {
        let request = v1::ListSchemasRequest {
            topic: topic.to_string(),
        };
        let response = self.core.call(Repeat::ReadOnly, request).await?;
        let versions = response.versions.into_iter().map(|version| SchemaVersion {
            version: version.version,
            schema: version.schema,
            created_at: Timestamp::from_millis(version.created_at_ms),
        });
        Ok(versions.collect())
    }

    /// Checks whether a schema could be registered, without registering it. Fails with the same errors as
    /// [`register_schema`](Self::register_schema).
    pub async fn check_schema(
        &self,
        topic: &TopicName,
        schema: &str,
    ) -> Result<CheckedSchema, ClientError> {
        let request = v1::CheckSchemaRequest {
            topic: topic.to_string(),
            schema: schema.to_owned(),
        };
        let response = self.core.call(Repeat::ReadOnly, request).await?;
        Ok(CheckedSchema {
            version: response.version,
            is_new: response.is_new,
        })
    }
}
