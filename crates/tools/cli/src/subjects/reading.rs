//! `subject list`, `show` and `diff`.

use flotilla_api_json::{RegistrySchemaBody, RegistrySubjectBody, SubjectLine};
use flotilla_client::internal::subjects::{
    self, DescribeSubjectRequest, GetRegisteredSchemaRequest, GetSubjectVersionRequest,
};
use flotilla_client::{ApiError, Client, ErrorCode, ErrorReason};
use flotilla_types::SubjectName;
use serde_json::json;

use super::arguments::{DiffArgs, ListArgs, ShowArgs};
use super::{difference, render};
use crate::Output;
use crate::error::CommandError;
use crate::output::{OutputFormat, one_line};

pub(super) async fn list(
    args: ListArgs,
    client: &Client,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    if let Some(name) = &args.subject {
        let mut subject = describe(client, name).await?;
        subject
            .versions
            .retain(|version| args.deleted || !version.deleted);
        if subject.versions.is_empty() {
            output.note(format_args!(
                "all versions of subject {name} are deleted: --deleted lists them"
            ));
        }
        return match format {
            OutputFormat::Table => output.line(render::versions(&subject)),
            OutputFormat::Json => output.json(&subject),
        };
    }
    let listed = subjects::list(client, args.prefix.as_deref().unwrap_or_default()).await;
    let listed = listed.map_err(CommandError::cluster("list the subjects"))?;
    let defaults = listed.defaults.unwrap_or_default();
    let lines = listed
        .subjects
        .into_iter()
        .map(|subject| SubjectLine::new(subject, &defaults));
    let lines: Vec<_> = lines
        .filter(|line| args.deleted || line.versions > 0)
        .collect();
    match format {
        OutputFormat::Table => output.line(render::subjects(&lines)),
        OutputFormat::Json => output.json(&json!({ "subjects": lines })),
    }
}

pub(super) async fn show(
    args: ShowArgs,
    client: &Client,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    let schema = match (&args.subject, args.id) {
        (Some(subject), _) => read_version(client, subject, args.version).await?,
        (None, Some(id)) => read_id(client, id).await?,
        (None, None) => return Err(CommandError::usage("give a subject, or --id")),
    };
    if format == OutputFormat::Json {
        return output.json(&schema);
    }
    for version in &schema.versions {
        let state = if version.deleted { " (deleted)" } else { "" };
        output.note(format_args!(
            "version {}{state} of subject {}: {} schema with id {}",
            version.version,
            one_line(&version.subject),
            schema.schema_type,
            schema.id
        ));
    }
    for reference in render::references(&schema) {
        output.note(format_args!("reference: {}", one_line(&reference)));
    }
    output.line(render::schema_text(&schema))
}

pub(super) async fn diff(
    args: DiffArgs,
    client: &Client,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    let name = &args.subject;
    let new = read_version(client, name, args.to).await?;
    let to = new.versions.first().map_or(0, |version| version.version);
    let from = match args.from {
        Some(from) => from,
        None => version_before(client, name, to).await?,
    };
    let old = read_version(client, name, Some(from)).await?;
    let hunks = difference::unified(&compared_text(&old), &compared_text(&new));
    match format {
        OutputFormat::Json => output.json(&json!({
            "subject": name.as_str(),
            "from": { "version": from, "id": old.id },
            "to": { "version": to, "id": new.id },
            "diff": hunks,
        })),
        OutputFormat::Table if hunks.is_empty() => output.line(format_args!(
            "versions {from} and {to} of subject {name} have the same schema"
        )),
        OutputFormat::Table => output.line(format_args!(
            "--- {name} version {from} (id {})\n+++ {name} version {to} (id {})\n{}",
            old.id,
            new.id,
            hunks.trim_end_matches('\n')
        )),
    }
}

/// Two versions can differ only in their references.
fn compared_text(schema: &RegistrySchemaBody) -> String {
    let references = render::references(schema).into_iter();
    let references =
        references.map(|reference| format!("// reference: {}\n", one_line(&reference)));
    references.chain([render::schema_text(schema)]).collect()
}

async fn version_before(client: &Client, name: &SubjectName, to: u32) -> Result<u32, CommandError> {
    let versions = describe(client, name).await?.versions;
    let before = versions
        .iter()
        .rfind(|version| version.version < to && !version.deleted);
    before.map(|version| version.version).ok_or_else(|| {
        let message = format!("subject {name} has no version before {to}");
        let error = ApiError::new(ErrorCode::UnknownSchema, message);
        let error = error.with_reason(ErrorReason::VersionNotFound);
        CommandError::cluster(format!("compare versions of subject {name}"))(error.into())
    })
}

/// Fails if the subject has no versions at all.
async fn describe(
    client: &Client,
    name: &SubjectName,
) -> Result<RegistrySubjectBody, CommandError> {
    let operation = format!("list the versions of subject {name}");
    let request = DescribeSubjectRequest {
        subject: Some(name.to_string()),
    };
    let described = subjects::call(client, request).await;
    let described = described.map_err(CommandError::cluster(&operation))?;
    let subject = described.subject.unwrap_or_default();
    if subject.versions.is_empty() {
        let error = ApiError::new(
            ErrorCode::UnknownSchema,
            format!("there is no subject {name}"),
        );
        let error = error.with_reason(ErrorReason::SubjectNotFound);
        return Err(CommandError::cluster(operation)(error.into()));
    }
    Ok(RegistrySubjectBody::new(
        subject,
        &described.defaults.unwrap_or_default(),
    ))
}

async fn read_version(
    client: &Client,
    subject: &SubjectName,
    version: Option<u32>,
) -> Result<RegistrySchemaBody, CommandError> {
    let request = GetSubjectVersionRequest {
        subject: subject.to_string(),
        version,
        include_deleted: version.is_some(),
        ..Default::default()
    };
    let found = subjects::call(client, request).await;
    let found = found.map_err(CommandError::cluster(format!("read subject {subject}")))?;
    let schema = found.schema.unwrap_or_default();
    Ok(RegistrySchemaBody::new(
        schema,
        Vec::from_iter(found.version),
    ))
}

async fn read_id(client: &Client, id: u32) -> Result<RegistrySchemaBody, CommandError> {
    let request = GetRegisteredSchemaRequest {
        id,
        include_versions: true,
        ..Default::default()
    };
    let found = subjects::call(client, request).await;
    let found = found.map_err(CommandError::cluster(format!(
        "read the schema with id {id}"
    )))?;
    Ok(RegistrySchemaBody::new(
        found.schema.unwrap_or_default(),
        found.versions,
    ))
}
