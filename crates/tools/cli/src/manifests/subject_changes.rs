//! Compares the subjects of a topics file with the registry, and changes them. Versions are only added, and never deleted.

use std::collections::BTreeSet;

use flotilla_client::internal::subjects::{
    CheckSubjectVersionRequest, ConfigureSubjectRequest, DescribeSubjectRequest,
    FindSubjectVersionRequest, RegisterSubjectVersionRequest, SubjectSettings, call,
};
use flotilla_client::{ApiError, Client, ClientError, ErrorCode, FieldChange, TopicChangeKind};
use flotilla_types::SubjectName;

use super::subjects::DeclaredSubject;
use crate::Output;
use crate::error::CommandError;
use crate::output::one_line;

const SCHEMA: &str = "schema";
const COMPATIBILITY: &str = "compatibility";

#[derive(Clone, Debug, Default)]
pub(super) struct SubjectChanges {
    /// In the order in which they must be made.
    pub(super) changes: Vec<SubjectChange>,
    pub(super) unchanged: usize,
}

#[derive(Clone, Debug)]
pub(super) struct SubjectChange {
    pub(super) subject: DeclaredSubject,
    pub(super) kind: TopicChangeKind,
    pub(super) fields: Vec<FieldChange>,
}

/// Fails if a new version is invalid or incompatible, as far as that can be known before the earlier changes are made.
pub(super) async fn plan(
    subjects: &[DeclaredSubject],
    client: &Client,
    output: &mut Output,
) -> Result<SubjectChanges, CommandError> {
    let mut plan = SubjectChanges::default();
    let mut new_versions = BTreeSet::new();
    for subject in subjects {
        let mut warnings = Vec::new();
        let change = compare(subject, &new_versions, client, &mut warnings).await;
        let change = change.map_err(CommandError::cluster(format!(
            "compare subject {}",
            subject.name
        )))?;
        warn(&subject.name, &warnings, output);
        if change.fields.is_empty() {
            plan.unchanged += 1;
            continue;
        }
        if let Some(number) = change.new_version {
            new_versions.insert((subject.name.to_string(), number));
        }
        plan.changes.push(SubjectChange {
            subject: subject.clone(),
            kind: change.kind,
            fields: change.fields,
        });
    }
    Ok(plan)
}

/// Each step can be repeated.
pub(super) async fn apply(plan: &SubjectChanges, client: &Client) -> Result<(), CommandError> {
    for change in &plan.changes {
        let failed = CommandError::cluster(format!("change subject {}", change.subject.name));
        make(change, client).await.map_err(failed)?;
    }
    Ok(())
}

struct Difference {
    kind: TopicChangeKind,
    fields: Vec<FieldChange>,
    new_version: Option<u32>,
}

/// `new_versions` are the subjects and numbers of the versions that the earlier changes add.
async fn compare(
    subject: &DeclaredSubject,
    new_versions: &BTreeSet<(String, u32)>,
    client: &Client,
    warnings: &mut Vec<String>,
) -> Result<Difference, ClientError> {
    let request = DescribeSubjectRequest {
        subject: Some(subject.name.to_string()),
    };
    let present = call(client, request).await?.subject.unwrap_or_default();
    let latest = present.versions.iter().rfind(|version| !version.deleted);
    let latest = latest.map(|version| version.version);
    let mut difference = Difference {
        kind: latest.map_or(TopicChangeKind::Create, |_| TopicChangeKind::Update),
        fields: Vec::new(),
        new_version: None,
    };
    let level = present.settings.and_then(|settings| settings.compatibility);
    let wanted_level = subject.compatibility.map(|level| level.to_string());
    let changes_level = wanted_level.is_some() && wanted_level != level;
    if changes_level {
        difference
            .fields
            .push(field(COMPATIBILITY, level, wanted_level));
    }
    let waits_for_references = subject.source.references.iter().any(|reference| {
        let mut added = new_versions.iter();
        added.any(|(name, number)| {
            *name == reference.subject && [0, *number].contains(&reference.version)
        })
    });
    if !waits_for_references && let Some(found) = find(subject, client).await? {
        if Some(found) != latest {
            warnings.push(format!(
                "the file has its version {found}, which is not the latest one"
            ));
        }
        return Ok(difference);
    }
    if latest.is_some() && (waits_for_references || changes_level) {
        warnings.push("its new version can be checked only while the file is applied".to_owned());
    } else if !waits_for_references {
        warnings.extend(check(subject, client).await?);
    }
    let next = present.versions.last().map_or(1, |last| last.version + 1);
    let version = |number| format!("version {number}");
    difference
        .fields
        .push(field(SCHEMA, latest.map(version), Some(version(next))));
    difference.new_version = Some(next);
    Ok(difference)
}

/// The number of the version that has the schema.
async fn find(subject: &DeclaredSubject, client: &Client) -> Result<Option<u32>, ClientError> {
    let request = FindSubjectVersionRequest {
        subject: subject.name.to_string(),
        source: Some(subject.source.clone()),
        ..Default::default()
    };
    match call(client, request).await {
        Ok(found) => Ok(found.version.map(|version| version.version)),
        Err(error) if error.code() == ErrorCode::UnknownSchema => Ok(None),
        Err(error) => Err(error),
    }
}

/// Returns the warnings.
async fn check(subject: &DeclaredSubject, client: &Client) -> Result<Vec<String>, ClientError> {
    let request = CheckSubjectVersionRequest {
        subject: subject.name.to_string(),
        source: Some(subject.source.clone()),
        ..Default::default()
    };
    let checked = call(client, request).await?;
    if checked.incompatibilities.is_empty() {
        return Ok(checked.warnings);
    }
    let message = format!(
        "the schema is incompatible with the subject: {}",
        checked.incompatibilities.join("; ")
    );
    Err(ApiError::new(ErrorCode::SchemaIncompatible, message).into())
}

async fn make(change: &SubjectChange, client: &Client) -> Result<(), ClientError> {
    let subject = &change.subject;
    let changes = |name| change.fields.iter().any(|field| field.name == name);
    if changes(COMPATIBILITY) {
        let set = SubjectSettings {
            compatibility: subject.compatibility.map(|level| level.to_string()),
            ..Default::default()
        };
        let request = ConfigureSubjectRequest {
            subject: Some(subject.name.to_string()),
            set: Some(set),
            ..Default::default()
        };
        call(client, request).await?;
    }
    if changes(SCHEMA) {
        let request = RegisterSubjectVersionRequest {
            subject: subject.name.to_string(),
            source: Some(subject.source.clone()),
            ..Default::default()
        };
        call(client, request).await?;
    }
    Ok(())
}

fn field(name: &str, before: Option<String>, after: Option<String>) -> FieldChange {
    FieldChange {
        name: name.to_owned(),
        before,
        after,
    }
}

fn warn(subject: &SubjectName, warnings: &[String], output: &mut Output) {
    for warning in warnings {
        output.note(format_args!(
            "warning: subject {subject}: {}",
            one_line(warning)
        ));
    }
}
