//! Topics that validate their records fully with a schema that nodes can only store.

use std::time::Duration;

use flotilla_client::internal::client_of;
use flotilla_client::internal::subjects::Subject;
use flotilla_client::{Admin, ApiError, ClientError, ErrorCode, TopicName};
use flotilla_codec::{DecodeError, Decoder, SchemaKey};
use flotilla_config::SubjectSelection;
use flotilla_types::{SchemaId, SubjectName};
use tokio::time::timeout;

use crate::command::about;
use crate::findings::{Findings, Severity};
use crate::validating_topics::ValidatingTopics;

const CHECK_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(crate) struct UnusableSchema {
    topic: TopicName,
    /// `key` or `value`.
    part: &'static str,
    subject: String,
    limitation: String,
}

/// Examines the latest version of each subject.
pub(crate) async fn find(
    admin: &Admin,
    topics: &ValidatingTopics,
) -> Result<Vec<UnusableSchema>, ClientError> {
    match timeout(CHECK_TIMEOUT, find_among(admin, topics)).await {
        Ok(found) => found,
        Err(_) => Err(ApiError::new(ErrorCode::Timeout, "the time is up").into()),
    }
}

pub(crate) fn examine(findings: &mut Findings, unusable: &[UnusableSchema]) {
    for UnusableSchema {
        topic,
        part,
        subject,
        limitation,
    } in unusable
    {
        let problem = format!(
            "topic {topic} refuses all records with the latest schema of subject {subject}: {limitation}"
        );
        findings.about("topic", topic, |findings| {
            findings
                .add(Severity::Warning, "validation-schema-unusable", problem)
                .remedy(
                    "check only the ids of the records",
                    about(
                        "topic alter",
                        topic,
                        &format!("--config {part}_validation=id"),
                    ),
                );
        });
    }
}

async fn find_among(
    admin: &Admin,
    topics: &ValidatingTopics,
) -> Result<Vec<UnusableSchema>, ClientError> {
    let decoder = Decoder::new(client_of(admin));
    let mut found = Vec::new();
    for validated in topics.parts.iter().filter(|validated| validated.is_full) {
        for subject in selected(&topics.subjects, &validated.selection) {
            if let Some(limitation) = limitation_of(&decoder, subject).await? {
                found.push(UnusableSchema {
                    topic: validated.topic.clone(),
                    part: validated.part,
                    subject: subject.name.clone(),
                    limitation,
                });
            }
        }
    }
    Ok(found)
}

fn selected<'a>(subjects: &'a [Subject], selection: &SubjectSelection) -> Vec<&'a Subject> {
    let is_selected = |subject: &&Subject| {
        SubjectName::parse(&subject.name).is_ok_and(|name| selection.contains(&name))
    };
    subjects.iter().filter(is_selected).collect()
}

async fn limitation_of(
    decoder: &Decoder,
    subject: &Subject,
) -> Result<Option<String>, ClientError> {
    let Some(latest) = subject.versions.iter().rfind(|version| !version.deleted) else {
        return Ok(None);
    };
    match decoder
        .schema(SchemaKey::Id(SchemaId::new(latest.id)))
        .await
    {
        Ok(registered) => Ok(registered.schema.limitation()),
        Err(DecodeError::Unavailable { error, .. } | DecodeError::Denied { error, .. }) => {
            Err(*error)
        }
        Err(error) => Ok(Some(error.to_string())),
    }
}
