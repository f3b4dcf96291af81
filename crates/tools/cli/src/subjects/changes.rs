//! `subject register`, `check`, `config` and `delete`.

use flotilla_api_json::SubjectSettingsBody;
use flotilla_client::internal::subjects::{
    self, CheckSubjectVersionRequest, ConfigureSubjectRequest, DeleteSubjectVersionsRequest,
    DescribeSubjectRequest, RegisterSubjectVersionRequest, SchemaSource, SubjectSettings,
};
use flotilla_client::{Client, ErrorCode};
use serde_json::json;

use super::arguments::{CheckArgs, ConfigArgs, DeleteArgs, GivenSchema, Setting};
use super::render;
use crate::error::CommandError;
use crate::output::{OutputFormat, one_line};
use crate::{Exit, Output};

const INCOMPATIBLE: &str = "`subject check` lists all incompatibilities; `subject config SUBJECT` shows the level that defines \
     the allowed changes";

pub(super) async fn register(
    given: GivenSchema,
    source: SchemaSource,
    client: &Client,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    let subject = &given.subject;
    let request = RegisterSubjectVersionRequest {
        subject: subject.to_string(),
        source: Some(source),
        normalize: given.normalize,
        ..Default::default()
    };
    let operation = format!("register {} in subject {subject}", given.file);
    let failed =
        CommandError::cluster_with_hint(operation, ErrorCode::SchemaIncompatible, INCOMPATIBLE);
    let registered = subjects::call(client, request).await.map_err(failed)?;
    let version = registered.version.unwrap_or_default().version;
    let schema = registered.schema.unwrap_or_default();
    if format == OutputFormat::Json {
        return output.json(&json!({
            "subject": subject.as_str(),
            "version": version,
            "id": schema.id,
            "guid": schema.guid,
            "created": registered.created,
            "warnings": registered.warnings,
        }));
    }
    warn(&registered.warnings, output);
    let result = if registered.created {
        "created"
    } else {
        "the schema is identical to"
    };
    output.line(format_args!(
        "{result} version {version} of subject {subject}, with id {}",
        schema.id
    ))
}

pub(super) async fn check(
    args: CheckArgs,
    source: SchemaSource,
    client: &Client,
    format: OutputFormat,
    output: &mut Output,
) -> Result<Exit, CommandError> {
    let GivenSchema {
        subject,
        file,
        normalize,
        ..
    } = args.schema;
    let request = CheckSubjectVersionRequest {
        subject: subject.to_string(),
        source: Some(source),
        normalize,
        version: args.version,
    };
    let checked = subjects::call(client, request).await;
    let checked = checked.map_err(CommandError::cluster(format!(
        "check {file} against subject {subject}"
    )))?;
    let is_compatible = checked.incompatibilities.is_empty();
    match format {
        OutputFormat::Json => output.json(&json!({
            "subject": subject.as_str(),
            "compatible": is_compatible,
            "incompatibilities": checked.incompatibilities,
            "warnings": checked.warnings,
        }))?,
        OutputFormat::Table => {
            warn(&checked.warnings, output);
            let verdict = if is_compatible {
                "compatible"
            } else {
                "not compatible"
            };
            output.line(format_args!("{file} is {verdict} with subject {subject}"))?;
            for incompatibility in &checked.incompatibilities {
                output.line(format_args!("  {}", one_line(incompatibility)))?;
            }
        }
    }
    Ok(if is_compatible {
        Exit::Done
    } else {
        Exit::Conflict
    })
}

pub(super) async fn configure(
    args: ConfigArgs,
    client: &Client,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    let subject = args.subject.as_ref().map(ToString::to_string);
    let target = match &subject {
        Some(subject) => format!("the settings of subject {subject}"),
        None => "the defaults for subjects".to_owned(),
    };
    let set = SubjectSettings {
        compatibility: args.compatibility.map(|level| level.to_string()),
        mode: args.mode.map(|mode| mode.to_string()),
        normalize: args.normalize,
        ..SubjectSettings::default()
    };
    let reset_compatibility = args.reset.contains(&Setting::Compatibility);
    let reset_mode = args.reset.contains(&Setting::Mode);
    if (reset_compatibility && set.compatibility.is_some()) || (reset_mode && set.mode.is_some()) {
        return Err(CommandError::usage(
            "a setting cannot be both set and reset",
        ));
    }
    if set != SubjectSettings::default() || !args.reset.is_empty() {
        let request = ConfigureSubjectRequest {
            subject: subject.clone(),
            set: Some(set),
            reset_compatibility,
            reset_mode,
            force: args.force,
        };
        let changed = subjects::call(client, request).await;
        changed.map_err(CommandError::cluster(format!("change {target}")))?;
    }
    let request = DescribeSubjectRequest {
        subject: subject.clone(),
    };
    let described = subjects::call(client, request).await;
    let described = described.map_err(CommandError::cluster(format!("read {target}")))?;
    let own = described.subject.and_then(|subject| subject.settings);
    let settings = SubjectSettingsBody::new(
        &own.unwrap_or_default(),
        &described.defaults.unwrap_or_default(),
    );
    match format {
        OutputFormat::Table => output.line(render::settings(&settings)),
        OutputFormat::Json => output.json(&json!({ "subject": subject, "settings": settings })),
    }
}

pub(super) fn deletion_question(args: &DeleteArgs) -> String {
    let consequence = if args.permanent {
        " permanently, so that records with its ids may no longer be decoded"
    } else {
        ""
    };
    format!("Delete {}{consequence} (y/n)", deletion_target(args))
}

pub(super) async fn delete(
    args: DeleteArgs,
    client: &Client,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    let request = DeleteSubjectVersionsRequest {
        subject: args.subject.to_string(),
        version: args.version,
        permanent: args.permanent,
    };
    let deleted = subjects::delete(client, request).await;
    let deleted = deleted.map_err(CommandError::cluster(format!(
        "delete {}",
        deletion_target(&args)
    )))?;
    if format == OutputFormat::Json {
        return output.json(&json!({
            "subject": args.subject.as_str(),
            "versions": deleted,
            "permanent": args.permanent,
        }));
    }
    let numbers: Vec<_> = deleted.iter().map(u32::to_string).collect();
    let noun = if numbers.len() == 1 {
        "version"
    } else {
        "versions"
    };
    let manner = if args.permanent {
        "permanently"
    } else {
        "softly"
    };
    output.line(format_args!(
        "{manner} deleted {noun} {} of subject {}",
        numbers.join(", "),
        args.subject
    ))
}

fn deletion_target(args: &DeleteArgs) -> String {
    match args.version {
        Some(version) => format!("version {version} of subject {}", args.subject),
        None => format!("subject {}", args.subject),
    }
}

fn warn(warnings: &[String], output: &mut Output) {
    for warning in warnings {
        output.note(format_args!("warning: {}", one_line(warning)));
    }
}
