//! Topics that validate their records with a subject that is deleted.

use std::collections::BTreeSet;

use flotilla_client::internal::subjects::{Subject, list_for};
use flotilla_client::{Admin, ApiError, ClientError, ErrorCode, TopicName};
use flotilla_config::{SchemaValidation, SubjectSelection, TopicSubjects};
use flotilla_types::SubjectName;

use crate::command::about;
use crate::findings::{Findings, Severity};

#[derive(Debug)]
pub(crate) struct DeletedSubject {
    topic: TopicName,
    /// `key` or `value`.
    part: &'static str,
    subject: SubjectName,
    /// Whether no other subject of this part has a version.
    is_last: bool,
}

/// Reads the settings of topics only if a subject is deleted.
pub(crate) async fn find(admin: &Admin) -> Result<Vec<DeletedSubject>, ClientError> {
    let listed = match list_for(admin, "").await {
        Ok(listed) => listed.subjects,
        // The node is of a release without the registry.
        Err(error) if error.code() == ErrorCode::InvalidArgument => return Ok(Vec::new()),
        Err(error) => return Err(error),
    };
    let with_versions = listed
        .into_iter()
        .filter(|subject| !subject.versions.is_empty());
    let (deleted, live): (Vec<_>, Vec<_>) =
        with_versions.partition(|subject| subject.versions.iter().all(|version| version.deleted));
    if deleted.is_empty() {
        return Ok(Vec::new());
    }
    let (deleted, live) = (names_of(&deleted), names_of(&live));
    let mut found = Vec::new();
    for topic in admin.export_manifest().await?.manifest.topics {
        let subjects = TopicSubjects::of_settings(&topic.config).map_err(ApiError::from)?;
        let selections = [
            ("key", subjects.of_keys(&topic.name)),
            ("value", subjects.of_values(&topic.name)),
        ];
        for ((part, selection), setting) in selections.into_iter().zip(SchemaValidation::KEYS) {
            if topic.config.contains_key(setting)
                && let Some((subject, is_last)) = deleted_of(&selection, &deleted, &live)
            {
                let topic = topic.name.clone();
                found.push(DeletedSubject {
                    topic,
                    part,
                    subject,
                    is_last,
                });
            }
        }
    }
    Ok(found)
}

pub(crate) fn examine(findings: &mut Findings, deleted: &[DeletedSubject]) {
    for DeletedSubject {
        topic,
        part,
        subject,
        is_last,
    } in deleted
    {
        let (severity, refused) = if *is_last {
            (Severity::Critical, format!("every record with a {part}"))
        } else {
            (Severity::Warning, "the records with its schemas".to_owned())
        };
        let problem = format!(
            "topic {topic} validates with subject {subject}, which is deleted: it refuses {refused}"
        );
        findings.about("topic", topic, |findings| {
            findings
                .add(severity, "validation-subject-deleted", problem)
                .remedy(
                    "find the versions that producers use, and register their schemas again, which keeps their ids",
                    "flotilla subject list --deleted",
                )
                .remedy(
                    format!("or remove the subject from {part}_subjects, or turn the validation off"),
                    about("topic alter", topic, &format!("--config {part}_validation=none")),
                );
        });
    }
}

/// The subject to report, and whether it was the last one. Deleting one of several that a pattern selects is how a type of
/// records is retired.
fn deleted_of(
    selection: &SubjectSelection,
    deleted: &BTreeSet<SubjectName>,
    live: &BTreeSet<SubjectName>,
) -> Option<(SubjectName, bool)> {
    let first_in = |subjects: &BTreeSet<SubjectName>| {
        let named = selection
            .names()
            .iter()
            .find(|name| subjects.contains(*name));
        if named.is_some() || !selection.has_pattern() {
            return named.cloned();
        }
        subjects
            .iter()
            .find(|name| selection.contains(name))
            .cloned()
    };
    let subject = first_in(deleted)?;
    let is_last = first_in(live).is_none();
    (is_last || selection.names().contains(&subject)).then_some((subject, is_last))
}

/// The cluster has only valid names.
fn names_of(subjects: &[Subject]) -> BTreeSet<SubjectName> {
    let names = subjects
        .iter()
        .map(|subject| SubjectName::parse(&subject.name));
    names.flatten().collect()
}
