//! Schemas as JSON.

use flotilla_api_json::SchemaMetadataBody;
use flotilla_client::internal::subjects::{
    IdentifiedSchema, SchemaReference, SchemaSource, SubjectVersion,
};
use flotilla_types::SchemaType;
use serde::{Deserialize, Serialize};

use super::errors::{Number, RegistryError, required};
use super::metadata::{self, MetadataField};
use super::unsupported::{UnsupportedField, refuse_fields};
use crate::extract::AtMost;

/// More references than the broker accepts, so that it explains its limit.
const REFERENCES_MAX: usize = 1_000;

/// The body of a registration, a lookup or a test of compatibility. Scripts send responses back, so unknown fields have no
/// effect, as in Confluent's registry.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct SchemaRequest {
    schema: Option<String>,
    schema_type: Option<String>,
    references: Option<AtMost<ReferenceBody, REFERENCES_MAX>>,
    id: Option<i32>,
    version: Option<i32>,
    pub(super) guid: Option<String>,
    metadata: MetadataField,
    #[serde(alias = "ruleset")]
    rule_set: UnsupportedField,
    schema_tags_to_add: UnsupportedField,
    schema_tags_to_remove: UnsupportedField,
}

#[derive(Deserialize, Serialize)]
struct ReferenceBody {
    name: String,
    subject: String,
    /// In requests, -1 stands for the latest version.
    version: i64,
}

/// A schema without its subjects.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct SchemaBody {
    guid: String,
    /// Absent for Avro.
    #[serde(skip_serializing_if = "Option::is_none")]
    schema_type: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    references: Vec<ReferenceBody>,
    #[serde(skip_serializing_if = "Option::is_none")]
    metadata: Option<SchemaMetadataBody>,
    pub(super) schema: String,
}

/// A version of a subject.
#[derive(Serialize)]
pub(super) struct VersionBody {
    subject: String,
    pub(super) version: u32,
    pub(super) id: u32,
    #[serde(flatten)]
    pub(super) schema: SchemaBody,
    /// The time of the registration, in milliseconds since 1970.
    ts: i64,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    deleted: bool,
}

impl SchemaRequest {
    /// Clients send 0 or -1 for none.
    pub(super) fn id(&self) -> Option<u32> {
        self.id.filter(|id| *id > 0).map(i32::unsigned_abs)
    }

    /// Clients send 0 or -1 for none.
    pub(super) fn version(&self) -> Option<u32> {
        self.version
            .filter(|version| *version > 0)
            .map(i32::unsigned_abs)
    }

    pub(super) fn into_source(self) -> Result<SchemaSource, RegistryError> {
        refuse_fields(&[
            (&self.rule_set, "ruleSet", "rule sets"),
            (&self.schema_tags_to_add, "schemaTagsToAdd", "tags"),
            (&self.schema_tags_to_remove, "schemaTagsToRemove", "tags"),
        ])?;
        let schema_type = match self.schema_type.as_deref() {
            None | Some("") => SchemaType::Avro,
            Some(text) => {
                SchemaType::parse(text).map_err(|error| invalid_schema(error.to_string()))?
            }
        };
        let metadata = metadata::read(self.metadata.as_deref())?;
        let text = self.schema.filter(|text| !text.trim().is_empty());
        if text.is_none() && metadata.is_none() {
            return Err(invalid_schema("Empty schema".to_owned()));
        }
        let references = self
            .references
            .into_iter()
            .flat_map(|references| references.0);
        Ok(SchemaSource {
            schema_type: schema_type.as_str().to_owned(),
            text: text.unwrap_or_default(),
            metadata,
            references: references
                .map(ReferenceBody::into_message)
                .collect::<Result<_, _>>()?,
        })
    }
}

impl ReferenceBody {
    fn into_message(self) -> Result<SchemaReference, RegistryError> {
        let version = match u32::try_from(self.version) {
            Ok(version @ 1..) => version,
            _ if self.version == -1 => 0,
            _ => {
                return Err(invalid_schema(format!(
                    "the reference {:?} has the version {}: use a number from 1, or -1 for the latest version",
                    self.name, self.version
                )));
            }
        };
        Ok(SchemaReference {
            name: self.name,
            subject: self.subject,
            version,
        })
    }
}

impl SchemaBody {
    pub(super) fn new(schema: Option<IdentifiedSchema>) -> Result<Self, RegistryError> {
        let schema = required(schema)?;
        let source = required(schema.source)?;
        let references = source
            .references
            .into_iter()
            .map(|reference| ReferenceBody {
                name: reference.name,
                subject: reference.subject,
                version: reference.version.into(),
            });
        Ok(Self {
            guid: schema.guid,
            schema_type: Some(source.schema_type).filter(|name| name != SchemaType::Avro.as_str()),
            references: references.collect(),
            schema: source.text,
            metadata: source.metadata.map(Into::into),
        })
    }

    /// The bytes of the parts that can be large.
    pub(super) fn size(&self) -> usize {
        let references = self
            .references
            .iter()
            .map(|reference| reference.name.len() + reference.subject.len());
        let metadata = self.metadata.as_ref().map_or(0, SchemaMetadataBody::bytes);
        self.schema.len() + metadata + references.sum::<usize>()
    }
}

impl VersionBody {
    pub(super) fn new(
        version: Option<SubjectVersion>,
        schema: Option<IdentifiedSchema>,
    ) -> Result<Self, RegistryError> {
        let version = required(version)?;
        Ok(Self {
            subject: version.subject,
            version: version.version,
            id: version.id,
            schema: SchemaBody::new(schema)?,
            ts: version.created_at_ms,
            deleted: version.deleted,
        })
    }
}

fn invalid_schema(message: String) -> RegistryError {
    RegistryError::new(Number::InvalidSchema, message)
}
