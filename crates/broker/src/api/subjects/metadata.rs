//! The metadata of schemas. It is part of their identity, and is inherited as in Confluent's registry.

use std::collections::BTreeMap;

use flotilla_protocol::{ApiError, v1};
use flotilla_state::metadata::{NewSchema, SchemaDigest, SchemaMetadata, SubjectTable};
use flotilla_types::{ErrorCode, SchemaId, SubjectName};
use sha2::{Digest, Sha256};

use crate::limits::SUBJECT_METADATA_BYTES_MAX;

/// The property that repeats the number of the version.
const VERSION: &str = "confluent:version";

/// The metadata that a request asks for.
#[derive(Clone)]
pub(super) struct WantedMetadata {
    /// Empty if the request has none.
    pub(super) given: SchemaMetadata,
    /// What a new version would get.
    pub(super) effective: SchemaMetadata,
}

impl WantedMetadata {
    pub(super) fn new(
        table: &SubjectTable,
        name: &SubjectName,
        source: Option<&v1::SchemaSource>,
    ) -> Result<Self, ApiError> {
        let given = read(source.and_then(|source| source.metadata.as_ref()))?;
        let latest = table
            .subject(name)
            .and_then(|subject| subject.live_versions().next_back());
        let inherited = latest.and_then(|latest| stored(table, latest.id));
        let settings = table.settings_of(name);
        let layers = [
            settings.default_metadata.as_deref(),
            given.as_deref().or(inherited),
            settings.override_metadata.as_deref(),
        ];
        let mut effective = SchemaMetadata::default();
        for layer in layers.into_iter().flatten() {
            effective.merge(layer);
        }
        Ok(Self {
            given: *given.unwrap_or_default(),
            effective,
        })
    }

    /// Whether the version with this number and this `stored` metadata has the `wanted` one. The property with the number counts
    /// only if the request has it.
    pub(super) fn matches(
        &self,
        wanted: &SchemaMetadata,
        number: u32,
        stored: Option<&SchemaMetadata>,
    ) -> bool {
        let none = SchemaMetadata::default();
        let stored = stored.unwrap_or(&none);
        let has_number = match (
            self.given.properties.get(VERSION),
            stored.properties.get(VERSION),
        ) {
            (None, _) => true,
            (Some(given), Some(stored)) => given == stored,
            (Some(given), None) => *given == number.to_string(),
        };
        let is_other = |(key, _): &(&String, &String)| *key != VERSION;
        let properties = wanted.properties.iter().filter(is_other);
        has_number
            && properties.eq(stored.properties.iter().filter(is_other))
            && wanted.tags == stored.tags
            && wanted.sensitive == stored.sensitive
    }

    /// The schema as the new version with this number.
    pub(super) fn add_to(self, schema: NewSchema, number: u32) -> Result<NewSchema, ApiError> {
        let mut metadata = self.effective;
        if let Some(version) = metadata.properties.get_mut(VERSION) {
            *version = number.to_string();
        }
        refuse_large(&metadata)?;
        Ok(with_metadata(schema, metadata))
    }
}

pub(super) fn stored(table: &SubjectTable, id: SchemaId) -> Option<&SchemaMetadata> {
    table.schema(id)?.metadata.as_deref()
}

pub(super) fn has_properties(
    metadata: Option<&SchemaMetadata>,
    properties: &BTreeMap<String, String>,
) -> bool {
    let mut wanted = properties.iter();
    wanted.all(|(key, value)| {
        metadata.and_then(|metadata| metadata.properties.get(key)) == Some(value)
    })
}

/// `schema` must have no metadata yet. Digests are stored and compared between clusters, so this must never change.
pub(super) fn with_metadata(schema: NewSchema, metadata: SchemaMetadata) -> NewSchema {
    if metadata.is_empty() {
        return schema;
    }
    let mut hash = Sha256::new();
    let mut add = |kind: &str, text: &str| {
        hash.update(kind);
        hash.update((text.len() as u64).to_be_bytes());
        hash.update(text);
    };
    for (key, value) in &metadata.properties {
        add("k", key);
        add("v", value);
    }
    for (path, tags) in &metadata.tags {
        add("p", path);
        for tag in tags {
            add("t", tag);
        }
    }
    for name in &metadata.sensitive {
        add("s", name);
    }
    hash.update(schema.digest.to_bytes());
    NewSchema {
        digest: SchemaDigest::from_bytes(hash.finalize().into()),
        metadata: Some(Box::new(metadata)),
        ..schema
    }
}

pub(super) fn read(
    message: Option<&v1::SchemaMetadata>,
) -> Result<Option<Box<SchemaMetadata>>, ApiError> {
    let Some(message) = message else {
        return Ok(None);
    };
    let tags = message.tags.iter();
    let metadata = SchemaMetadata {
        properties: message.properties.clone(),
        tags: tags
            .map(|(path, tags)| (path.clone(), tags.names.iter().cloned().collect()))
            .collect(),
        sensitive: message.sensitive.iter().cloned().collect(),
    };
    refuse_large(&metadata)?;
    Ok(Some(Box::new(metadata)))
}

pub(super) fn write(metadata: &SchemaMetadata) -> v1::SchemaMetadata {
    let tags = metadata.tags.iter().map(|(path, names)| {
        let names = names.iter().cloned().collect();
        (path.clone(), v1::SchemaTags { names })
    });
    v1::SchemaMetadata {
        properties: metadata.properties.clone(),
        tags: tags.collect(),
        sensitive: metadata.sensitive.iter().cloned().collect(),
    }
}

fn refuse_large(metadata: &SchemaMetadata) -> Result<(), ApiError> {
    let bytes = metadata.bytes();
    if bytes <= SUBJECT_METADATA_BYTES_MAX {
        return Ok(());
    }
    let message = format!(
        "the metadata has {bytes} bytes; the maximum is {SUBJECT_METADATA_BYTES_MAX}: shorten it"
    );
    Err(ApiError::new(ErrorCode::SchemaInvalid, message))
}
