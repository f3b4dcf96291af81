//! Topics that validate their records with a subject that is deleted.

use std::collections::BTreeSet;

use flotilla_client::TopicName;
use flotilla_client::internal::subjects::Subject;
use flotilla_config::SubjectSelection;
use flotilla_types::SubjectName;

use crate::command::about;
use crate::findings::{Findings, Severity};
use crate::validating_topics::ValidatingTopics;

#[derive(Debug)]
pub(crate) struct DeletedSubject {
    topic: TopicName,
    /// `key` or `value`.
    part: &'static str,
    subject: SubjectName,
    /// Whether no other subject of this part has a version.
    is_last: bool,
}

pub(crate) fn find(topics: &ValidatingTopics) -> Vec<DeletedSubject> {
    let subjects = topics.subjects.iter();
    let with_versions = subjects.filter(|subject| !subject.versions.is_empty());
    let (deleted, live): (Vec<_>, Vec<_>) =
        with_versions.partition(|subject| subject.versions.iter().all(|version| version.deleted));
    let (deleted, live) = (names_of(&deleted), names_of(&live));
    let found = topics.parts.iter().filter_map(|validated| {
        let (subject, is_last) = deleted_of(&validated.selection, &deleted, &live)?;
        Some(DeletedSubject {
            topic: validated.topic.clone(),
            part: validated.part,
            subject,
            is_last,
        })
    });
    found.collect()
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
fn names_of(subjects: &[&Subject]) -> BTreeSet<SubjectName> {
    let names = subjects
        .iter()
        .map(|subject| SubjectName::parse(&subject.name));
    names.flatten().collect()
}
