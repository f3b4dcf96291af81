//! The registry in the messages of the API.

use flotilla_protocol::{ApiError, v1};
use flotilla_state::metadata::{Subject, SubjectSettings, SubjectTable, SubjectVersion};
use flotilla_types::{CompatibilityLevel, SchemaId, SubjectMode, SubjectName};

use super::metadata;
use crate::api::compiled_schemas::require_schema;

pub(super) fn schema(table: &SubjectTable, id: SchemaId) -> Result<v1::IdentifiedSchema, ApiError> {
    let schema = require_schema(table, id)?;
    let references = schema
        .references
        .iter()
        .map(|reference| v1::SchemaReference {
            name: reference.name.clone(),
            subject: reference.subject.to_string(),
            version: reference.version,
        });
    Ok(v1::IdentifiedSchema {
        id: id.get(),
        guid: schema.guid.to_string(),
        source: Some(v1::SchemaSource {
            schema_type: schema.schema_type.to_string(),
            text: (*schema.text).to_owned(),
            references: references.collect(),
            metadata: schema.metadata.as_deref().map(metadata::write),
        }),
    })
}

pub(super) fn version(
    table: &SubjectTable,
    subject: &SubjectName,
    version: &SubjectVersion,
) -> v1::SubjectVersion {
    let schema_type = table
        .schema(version.id)
        .map(|schema| schema.schema_type.to_string());
    v1::SubjectVersion {
        subject: subject.to_string(),
        version: version.number,
        id: version.id.get(),
        deleted: version.is_deleted,
        created_at_ms: version.created_at.as_millis(),
        schema_type: schema_type.unwrap_or_default(),
    }
}

pub(super) fn subject(table: &SubjectTable, subject: &Subject) -> v1::Subject {
    let versions = subject.versions.iter();
    v1::Subject {
        name: subject.name.to_string(),
        versions: versions
            .map(|one| version(table, &subject.name, one))
            .collect(),
        settings: Some(settings(&subject.settings)),
    }
}

pub(super) fn settings(settings: &SubjectSettings) -> v1::SubjectSettings {
    v1::SubjectSettings {
        compatibility: settings.compatibility.map(|level| level.to_string()),
        mode: settings.mode.map(|mode| mode.to_string()),
        normalize: settings.normalizes,
        default_metadata: settings.default_metadata.as_deref().map(metadata::write),
        override_metadata: settings.override_metadata.as_deref().map(metadata::write),
    }
}

pub(super) fn defaults(table: &SubjectTable) -> v1::SubjectSettings {
    let defaults = table.defaults();
    v1::SubjectSettings {
        compatibility: Some(defaults.compatibility().to_string()),
        mode: Some(defaults.mode().to_string()),
        normalize: Some(defaults.normalizes()),
        ..settings(&defaults)
    }
}

pub(super) fn read_settings(message: &v1::SubjectSettings) -> Result<SubjectSettings, ApiError> {
    let compatibility = message
        .compatibility
        .as_deref()
        .map(CompatibilityLevel::parse);
    Ok(SubjectSettings {
        compatibility: compatibility.transpose()?,
        mode: message
            .mode
            .as_deref()
            .map(SubjectMode::parse)
            .transpose()?,
        normalizes: message.normalize,
        default_metadata: metadata::read(message.default_metadata.as_ref())?,
        override_metadata: metadata::read(message.override_metadata.as_ref())?,
    })
}
