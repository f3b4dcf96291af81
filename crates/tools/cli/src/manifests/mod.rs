//! `apply`, `diff`, `export` and `validate`: all topics, subscriptions and connectors of a cluster in one file.
//!
//! The cluster computes the changes. The plan that is shown before a change is its response to a dry run. The change is
//! made only if nothing has changed since.

mod arguments;
mod connectors;
mod diagnostics;
mod expansion;
mod export;
mod list;
mod node;
mod plan;
mod quotas;
mod rule_warnings;
mod rules;
mod section;
mod settings;
mod subject_changes;
mod subjects;
mod subscriptions;
mod topics_file;

use std::borrow::Borrow;
use std::io::Read;

use flotilla_client::admin::WorkChange;
use flotilla_client::{
    Admin, ApplyOptions, Client, ClientError, ErrorCode, Manifest, TopicChangeKind,
};
use flotilla_types::ClusterId;

use crate::context::Context;
use crate::error::CommandError;
use crate::output::OutputFormat;
use crate::prompt::Prompt;
use crate::source::Source;
use crate::subscriptions::trial::try_applied;
use crate::{Exit, GlobalOptions, Output, later_settings};
use plan::{Changes, Counts};
use subject_changes::SubjectChanges;
use topics_file::{FileContext, TopicsFile};

pub use node::read_yaml;

pub(crate) use arguments::{ApplyArgs, DiffArgs, ExportArgs, ValidateArgs};

pub(crate) use export::write_yaml;

/// Maximum number of topics, of subscriptions and of connectors that a question names.
const NAMES_SHOWN_MAX: usize = 5;

pub(crate) async fn apply(args: ApplyArgs, context: Context<'_>) -> Result<Exit, CommandError> {
    let Context {
        global,
        input,
        output,
        user,
    } = context;
    let format = global.output;
    let mut file = read(&args.file, input, format, output).await?;
    let admin = global.admin().await?;
    let registry = connect_for_subjects(&file, global).await?;
    let preview = ApplyOptions {
        if_etag: args.if_etag.clone(),
        ..dry_run_options(&file, args.prune)
    };
    let mut plan = request_change(&mut file, &preview, &args.file, &admin, output).await?;
    if let Some(client) = &registry {
        plan.subjects = subject_changes::plan(&file.subjects, client, output).await?;
    }
    if args.dry_run || !Counts::of(&plan).has_changes() {
        show(&plan, !args.dry_run, format, output)?;
        return Ok(Exit::Done);
    }
    if format == OutputFormat::Table {
        plan::print(&plan, output)?;
        // The plan comes before the question.
        output.flush()?;
    }
    if Counts::of(&plan).deleted > 0 && !args.yes {
        let mut prompt = Prompt::new(user.as_deref_mut(), output);
        if !prompt.has_user() {
            if format == OutputFormat::Json {
                output.json(&plan::to_json(&plan, false))?;
                output.flush()?;
            }
            let message = "nothing was changed: confirm the deletion with --yes";
            return Err(CommandError::usage(message));
        }
        if !prompt.confirm(&deletion_question(&plan)).await? {
            output.note("nothing was changed");
            return Ok(Exit::Failed);
        }
    }
    // A topic that validates needs its subjects from its first record on.
    if let Some(client) = &registry {
        subject_changes::apply(&plan.subjects, client).await?;
    }
    let change = ApplyOptions {
        dry_run: false,
        if_etag: Some(plan.manifest.etag),
        ..preview
    };
    let applied = request_change(&mut file, &change, &args.file, &admin, output).await;
    if applied.is_err() && !plan.subjects.changes.is_empty() {
        output.note("the subjects are changed, and the same command continues with the rest");
    }
    let applied = Changes {
        subjects: plan.subjects,
        ..applied?
    };
    match format {
        OutputFormat::Table => plan::print_done(&applied, output)?,
        OutputFormat::Json => output.json(&plan::to_json(&applied, true))?,
    }
    try_applied(&admin, &applied.manifest.subscription_changes, output).await;
    Ok(Exit::Done)
}

pub(crate) async fn diff(args: DiffArgs, context: Context<'_>) -> Result<Exit, CommandError> {
    let Context {
        global,
        input,
        output,
        ..
    } = context;
    let mut file = read(&args.file, input, global.output, output).await?;
    let admin = global.admin().await?;
    let preview = dry_run_options(&file, args.prune);
    let mut plan = request_change(&mut file, &preview, &args.file, &admin, output).await?;
    if let Some(client) = connect_for_subjects(&file, global).await? {
        plan.subjects = subject_changes::plan(&file.subjects, &client, output).await?;
    }
    show(&plan, false, global.output, output)?;
    Ok(if args.exit_code && Counts::of(&plan).has_changes() {
        Exit::Different
    } else {
        Exit::Done
    })
}

pub(crate) async fn export(args: ExportArgs, context: Context<'_>) -> Result<Exit, CommandError> {
    let Context { global, output, .. } = context;
    let admin = global.admin().await?;
    let export = if args.rules {
        admin.export_with_rules().await
    } else {
        admin.export().await
    };
    let export = export.map_err(CommandError::cluster("export the topics"))?;
    if export.is_partial {
        output.note("the file has only what you may describe: another caller must not apply it with --prune");
    }
    let exported = export.exported;
    let text = export::write(
        &exported,
        export.quotas.as_deref(),
        export.rules.as_deref(),
        global.output,
    );
    if export::has_secrets(&exported.manifest) {
        output.note(export::SECRETS_NOTE);
    }
    let Some(path) = args.file else {
        output.data(text.as_bytes())?;
        return Ok(Exit::Done);
    };
    export::save(&path, &text, args.force)?;
    let (manifest, path) = (&exported.manifest, path.display());
    match global.output {
        OutputFormat::Table => {
            let contents = contents(manifest);
            output.line(format_args!("exported {contents} to {path}"))?
        }
        OutputFormat::Json => output.json(&serde_json::json!({
            "file": path.to_string(),
            "topics": manifest.topics.len(),
            "subscriptions": manifest.subscriptions.iter().flatten().count(),
            "connectors": manifest.connectors.iter().flatten().count(),
            "etag": exported.etag,
        }))?,
    }
    Ok(Exit::Done)
}

/// `None` if the file has no subjects.
async fn connect_for_subjects(
    file: &TopicsFile,
    global: &GlobalOptions,
) -> Result<Option<Client>, CommandError> {
    if file.subjects.is_empty() {
        return Ok(None);
    }
    Ok(Some(global.connect().await?))
}

/// Options for a dry run.
fn dry_run_options(file: &TopicsFile, prune: bool) -> ApplyOptions {
    ApplyOptions {
        prune,
        dry_run: true,
        if_etag: None,
        cluster_id: file.cluster.as_ref().map(ClusterId::to_string),
    }
}

/// Checks the file without a cluster, and names the checks that need one.
pub(crate) async fn validate(
    args: ValidateArgs,
    context: Context<'_>,
) -> Result<Exit, CommandError> {
    let Context {
        global,
        input,
        output,
        ..
    } = context;
    let file = read(&args.file, input, global.output, output).await?;
    let manifest = file.manifest;
    let contents = contents(&manifest);
    match global.output {
        OutputFormat::Table => {
            output.line(format_args!("{}: {contents} are valid", args.file))?;
            if file
                .subjects
                .iter()
                .any(|subject| !subject.source.references.is_empty())
            {
                output.note("not checked: the schemas of subjects with references");
            }
            output.note(
                "not checked: compatibility with existing schemas, and the number of nodes; \
                     `diff` checks them in the cluster",
            );
        }
        OutputFormat::Json => {
            let topics = manifest.topics.iter().map(|topic| topic.name.as_str());
            let subscriptions = manifest.subscriptions.iter().flatten();
            let subscriptions = subscriptions.map(|subscription| subscription.name.as_str());
            let connectors = manifest.connectors.iter().flatten();
            let connectors = connectors.map(|connector| connector.name.as_str());
            output.json(&serde_json::json!({
                "file": args.file.to_string(),
                "valid": true,
                "topics": topics.collect::<Vec<_>>(),
                "subscriptions": subscriptions.collect::<Vec<_>>(),
                "connectors": connectors.collect::<Vec<_>>(),
                "quotas": file.quotas.iter().flatten().map(|quota| &quota.principal).collect::<Vec<_>>(),
                "rules": file.rules.unwrap_or_default(),
                "subjects": file.subjects.iter().map(|subject| subject.name.as_str()).collect::<Vec<_>>(),
                "not_checked": ["schema_compatibility", "placement"],
            }))?;
        }
    }
    Ok(Exit::Done)
}

/// Reads a topics file. All errors are reported, the last one as the returned error.
async fn read(
    source: &Source,
    input: &mut Box<dyn Read + Send>,
    format: OutputFormat,
    output: &mut Output,
) -> Result<TopicsFile, CommandError> {
    let text = source.read(input).await?;
    let context = FileContext {
        name: &source.to_string(),
        directory: source.directory(),
        variables: &|name| std::env::var(name).ok(),
    };
    let file = TopicsFile::parse(&text, &context).map_err(|mut errors| {
        let last = errors.pop();
        for error in &errors {
            output.report(error, format);
        }
        last.expect("invariant: a file is refused for a reason")
    })?;
    for warning in &file.warnings {
        output.note(format_args!("warning: {warning}"));
    }
    Ok(file)
}

async fn request_change(
    file: &mut TopicsFile,
    options: &ApplyOptions,
    source: &Source,
    admin: &Admin,
    output: &mut Output,
) -> Result<Changes, CommandError> {
    let operation = if options.dry_run {
        format!("compare the topics with {source}")
    } else {
        format!("apply {source}")
    };
    let mut applied = send(file, options, admin).await;
    let configs = file.manifest.topics.iter_mut();
    let configs = configs.map(|topic| &mut topic.config);
    if let Err(error) = &applied
        && later_settings::leave_out(error, configs)
    {
        applied = send(file, options, admin).await;
        if applied.is_ok() {
            output.note(later_settings::NOTE);
        }
    }
    if let (Ok(plan), true) = (&applied, options.dry_run) {
        plan::warn(plan, admin, output).await;
    }
    applied.map_err(CommandError::cluster_with_hint(
        operation,
        ErrorCode::ClusterMismatch,
        "the topics file is for another cluster: check --bootstrap and the key cluster of the file",
    ))
}

async fn send(
    file: &TopicsFile,
    options: &ApplyOptions,
    admin: &Admin,
) -> Result<Changes, ClientError> {
    let applied = admin.apply_manifest_with_rules(
        &file.manifest,
        file.quotas.as_deref(),
        file.rules.as_deref(),
        options,
    );
    let (manifest, quotas, rules) = applied.await?;
    Ok(Changes {
        manifest,
        quotas,
        rules,
        subjects: SubjectChanges::default(),
    })
}

fn show(
    plan: &Changes,
    is_applied: bool,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    match format {
        OutputFormat::Table => plan::print(plan, output),
        OutputFormat::Json => output.json(&plan::to_json(plan, is_applied)),
    }
}

/// The number of topics, and of subscriptions and connectors if there are any.
fn contents(manifest: &Manifest) -> String {
    let topics = format!("{} topics", manifest.topics.len());
    let subscriptions = manifest.subscriptions.iter().flatten().count();
    let connectors = manifest.connectors.iter().flatten().count();
    match (subscriptions, connectors) {
        (0, 0) => topics,
        (_, 0) => format!("{topics} and {subscriptions} subscriptions"),
        (0, _) => format!("{topics} and {connectors} connectors"),
        _ => format!("{topics}, {subscriptions} subscriptions and {connectors} connectors"),
    }
}

fn deletion_question(all: &Changes) -> String {
    let is_deleted = |kind| kind == TopicChangeKind::Delete;
    let plan = &all.manifest;
    let quotas = all
        .quotas
        .changes
        .iter()
        .filter(|change| is_deleted(change.kind));
    let quotas: Vec<_> = quotas.map(|change| change.principal.as_str()).collect();
    let topics = plan.changes.iter();
    let topics = topics.filter(|change| is_deleted(change.kind));
    let topics: Vec<_> = topics.map(|change| change.topic.as_str()).collect();
    let deleted = |changes: &[WorkChange]| {
        let changes = changes.iter().filter(|change| is_deleted(change.kind));
        let names = changes.map(|change| change.name.to_string());
        names.collect::<Vec<_>>()
    };
    let subscriptions = deleted(&plan.subscription_changes);
    let connectors = deleted(&plan.connector_changes);
    let parts = [
        (!topics.is_empty()).then(|| format!("{} with all records", some_of(&topics))),
        (!subscriptions.is_empty())
            .then(|| format!("the subscriptions {}", some_of(&subscriptions))),
        (!connectors.is_empty()).then(|| {
            let names = some_of(&connectors);
            format!("the connectors {names} with their replication slots")
        }),
        (!quotas.is_empty()).then(|| format!("the quotas of {}", some_of(&quotas))),
        (!all.rules.revoked.is_empty())
            .then(|| format!("the rules {}", some_of(&all.rules.revoked))),
    ];
    let parts: Vec<_> = parts.into_iter().flatten().collect();
    format!("Delete {} (y/n)", parts.join(", and "))
}

/// The first names, and the number of the others.
fn some_of<S: Borrow<str>>(names: &[S]) -> String {
    let shown = &names[..names.len().min(NAMES_SHOWN_MAX)];
    match names.len() - shown.len() {
        0 => shown.join(", "),
        more => format!("{} and {more} more", shown.join(", ")),
    }
}

#[cfg(test)]
mod topics_file_test;
