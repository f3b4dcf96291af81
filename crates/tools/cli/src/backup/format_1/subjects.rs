//! The subjects of a topic in a backup. Without them, its records could not be decoded.

use std::collections::BTreeSet;

use flotilla_api_json::SchemaMetadataBody;
use flotilla_client::internal::subjects::{
    self, GetSubjectVersionRequest, GetSubjectVersionResponse, ImportSubjectVersionRequest,
    SchemaReference, SchemaSource, Subject,
};
use flotilla_client::{Client, ClientError, ErrorCode, TopicName, TopicSpec};
use flotilla_config::TopicSubjects;
use flotilla_types::SubjectName;
use serde::{Deserialize, Serialize};

use super::catalog::SavedTopic;
use crate::backup::named_schemas::{NamedSchema, SearchedSchemas};
use crate::error::CommandError;

const NOT_PERMITTED: &str = "warning: only an administrator can restore the other subjects of the backup, so records with their ids \
                             may not be decodable, or may be decoded with another schema";

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct SavedVersion {
    subject: String,
    version: u32,
    id: u32,
    guid: String,
    deleted: bool,
    schema_type: String,
    text: String,
    references: Vec<SavedReference>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    metadata: Option<SchemaMetadataBody>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct SavedReference {
    name: String,
    subject: String,
    version: u32,
}

/// The versions of the topic's two subjects.
pub(super) async fn of_topic(
    client: &Client,
    topic: &TopicName,
) -> Result<Vec<SavedVersion>, ClientError> {
    let mut found = Vec::new();
    for name in [SubjectName::of_keys(topic), SubjectName::of_values(topic)] {
        found.extend(subjects::describe_if_supported(client, &name).await?);
    }
    save(client, found).await
}

/// The versions of the subjects that belong to none of these topics. The records of any topic can have their ids.
pub(super) async fn of_no_topic(
    client: &Client,
    topics: &[TopicSpec],
) -> Result<Vec<SavedVersion>, ClientError> {
    let mut found = match subjects::list(client, "").await {
        Ok(listed) => listed.subjects,
        Err(error) => {
            let any = SubjectName::parse("any").expect("invariant: this is a name");
            let is_unsupported = matches!(
                subjects::describe_if_supported(client, &any).await,
                Ok(None)
            );
            return if is_unsupported {
                Ok(Vec::new())
            } else {
                Err(error)
            };
        }
    };
    found.retain(|subject| {
        let topic = SubjectName::parse(&subject.name)
            .ok()
            .and_then(|name| name.topic());
        topics.iter().all(|spec| Some(&spec.name) != topic.as_ref())
    });
    save(client, found).await
}

/// Each version comes after those that it refers to.
async fn save(client: &Client, subjects: Vec<Subject>) -> Result<Vec<SavedVersion>, ClientError> {
    let versions = subjects.into_iter().flat_map(|subject| subject.versions);
    let mut pending: Vec<_> = versions
        .rev()
        .map(|version| (version.subject, version.version))
        .collect();
    let mut saved = Vec::new();
    let mut done = BTreeSet::new();
    while let Some(name) = pending.pop() {
        if done.contains(&name) {
            continue;
        }
        let version = SavedVersion::new(read(client, &name.0, name.1).await?);
        let targets = version
            .references
            .iter()
            .map(|target| (target.subject.clone(), target.version));
        let missing: Vec<_> = targets.filter(|target| !done.contains(target)).collect();
        if missing.is_empty() {
            done.insert(name);
            saved.push(version);
        } else {
            pending.push(name);
            pending.extend(missing);
        }
    }
    Ok(saved)
}

pub(super) fn searched(versions: &[SavedVersion]) -> SearchedSchemas {
    SearchedSchemas::new(versions.iter().map(|saved| (saved.id, saved.guid.as_str())))
}

/// Imports the versions that selected topics need besides those of their own two subjects. Returns warnings.
pub(super) async fn restore_needed(
    client: &Client,
    versions: &[SavedVersion],
    topics: &[SavedTopic],
    named: &BTreeSet<NamedSchema>,
) -> Result<BTreeSet<String>, CommandError> {
    let mut warnings = BTreeSet::new();
    let certain = named.iter().filter(|schema| !schema.may_be_plain);
    let ids: Vec<u32> = certain.map(|schema| schema.id).collect();
    if let Err(error) = restore(client, &needed(versions, topics, &ids)).await {
        if !has_code(&error, ErrorCode::PermissionDenied) {
            return Err(error);
        }
        warnings.insert(NOT_PERMITTED.to_owned());
    }
    for schema in named {
        if ids.contains(&schema.id) {
            continue;
        }
        let warning = match restore(client, &needed(versions, &[], &[schema.id])).await {
            Ok(()) => continue,
            Err(error) if has_code(&error, ErrorCode::PermissionDenied) => NOT_PERMITTED.to_owned(),
            Err(error) if has_code(&error, ErrorCode::InvalidArgument) => schema.conflict_warning(),
            Err(error) => return Err(error),
        };
        warnings.insert(warning);
    }
    Ok(warnings)
}

fn has_code(error: &CommandError, code: ErrorCode) -> bool {
    matches!(error, CommandError::Cluster { source, .. } if source.code() == code)
}

/// The subjects that belong to the topics, that their settings list, or that have one of the ids, and what those refer to.
fn needed(versions: &[SavedVersion], topics: &[SavedTopic], ids: &[u32]) -> Vec<SavedVersion> {
    let with_ids = versions.iter().filter(|saved| ids.contains(&saved.id));
    let mut subjects: BTreeSet<_> = with_ids.map(|saved| saved.subject.clone()).collect();
    // Invalid settings are refused when the topic gets them.
    for listed in topics
        .iter()
        .filter_map(|topic| TopicSubjects::of_settings(&topic.config).ok())
    {
        subjects.extend(listed.names().map(ToString::to_string));
    }
    let belongs = |saved: &SavedVersion| {
        let owning = SubjectName::parse(&saved.subject)
            .ok()
            .and_then(|name| name.owning_topic());
        owning.is_some_and(|name| topics.iter().any(|topic| topic.name == name.as_str()))
    };
    let mut referenced = BTreeSet::new();
    let mut needed = Vec::new();
    for saved in versions.iter().rev() {
        let is_needed = subjects.contains(&saved.subject)
            || belongs(saved)
            || referenced.contains(&(saved.subject.clone(), saved.version));
        if is_needed {
            referenced.extend(
                saved
                    .references
                    .iter()
                    .map(|target| (target.subject.clone(), target.version)),
            );
            needed.push(saved.clone());
        }
    }
    needed.reverse();
    needed
}

/// Imports the versions that the cluster lacks. Only that needs an administrator.
pub(super) async fn restore(
    client: &Client,
    versions: &[SavedVersion],
) -> Result<(), CommandError> {
    for saved in versions {
        let operation = format!(
            "restore version {} of subject {}",
            saved.version, saved.subject
        );
        match read(client, &saved.subject, saved.version)
            .await
            .map(SavedVersion::new)
        {
            Ok(own) if own.id == saved.id && own.guid == saved.guid => continue,
            Ok(_) => {}
            Err(error) if error.code() == ErrorCode::UnknownSchema => {}
            Err(error) => return Err(CommandError::cluster(operation)(error)),
        }
        let imported = subjects::call(client, saved.to_import()).await;
        let hint = "`restore --topic TOPIC --without-subjects` restores only the records";
        imported.map_err(CommandError::cluster_with_hint(
            operation,
            ErrorCode::InvalidArgument,
            hint,
        ))?;
    }
    Ok(())
}

async fn read(
    client: &Client,
    subject: &str,
    version: u32,
) -> Result<GetSubjectVersionResponse, ClientError> {
    let request = GetSubjectVersionRequest {
        subject: subject.to_owned(),
        version: Some(version),
        include_deleted: true,
        ..Default::default()
    };
    subjects::call(client, request).await
}

impl SavedVersion {
    fn new(response: GetSubjectVersionResponse) -> Self {
        let version = response.version.unwrap_or_default();
        let schema = response.schema.unwrap_or_default();
        let source = schema.source.unwrap_or_default();
        let references = source
            .references
            .into_iter()
            .map(|reference| SavedReference {
                name: reference.name,
                subject: reference.subject,
                version: reference.version,
            });
        Self {
            subject: version.subject,
            version: version.version,
            id: schema.id,
            guid: schema.guid,
            deleted: version.deleted,
            schema_type: source.schema_type,
            text: source.text,
            metadata: source.metadata.map(Into::into),
            references: references.collect(),
        }
    }

    fn to_import(&self) -> ImportSubjectVersionRequest {
        let references = self.references.iter().map(|reference| SchemaReference {
            name: reference.name.clone(),
            subject: reference.subject.clone(),
            version: reference.version,
        });
        ImportSubjectVersionRequest {
            subject: self.subject.clone(),
            source: Some(SchemaSource {
                schema_type: self.schema_type.clone(),
                text: self.text.clone(),
                metadata: self.metadata.clone().map(Into::into),
                references: references.collect(),
            }),
            id: self.id,
            version: Some(self.version),
            guid: Some(self.guid.clone()),
            deleted: self.deleted,
            requires_import_mode: false,
        }
    }
}
