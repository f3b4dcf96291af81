//! `schema import`: copies a registry with Confluent's REST interface, with its ids.
//!
//! ```text
//!   download ──► order ──► plan ──► upload
//! ```
//!
//! Only the last step changes the cluster. It starts when the plan has no conflicts.

mod arguments;
mod catalog;
mod download;
mod order;
mod plan;
mod progress;
mod rest;
mod upload;

use serde_json::json;
use tokio::time::timeout;

use self::catalog::Catalog;
use self::plan::Plan;
use self::progress::Progress;
use self::rest::Rest;
use crate::error::{CommandError, RegistryError};
use crate::limits::IMPORT_READ_MS_MAX;
use crate::output::{OutputFormat, one_line};
use crate::{Exit, GlobalOptions, Output};

pub(crate) use arguments::ImportArgs;

/// Of each kind of finding. The JSON has all of them.
const SHOWN_FINDINGS_MAX: usize = 50;

#[derive(Clone, Copy, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "snake_case")]
enum ImportOutcome {
    Imported,
    DryRun,
    Refused,
}

pub(crate) async fn run(
    args: ImportArgs,
    global: &GlobalOptions,
    output: &mut Output,
) -> Result<Exit, CommandError> {
    let rest = Rest::new(&args, global.timeout)?;
    let client = global.connect().await?;
    let mut progress = Progress::new(output);
    let time_limit = std::time::Duration::from_millis(IMPORT_READ_MS_MAX as u64);
    let Ok(downloaded) = timeout(time_limit, download::download(&rest, &mut progress)).await else {
        let limit = IMPORT_READ_MS_MAX / 60_000;
        return Err(rest.error(
            "",
            RegistryError::Limit {
                what: "minutes of reading",
                limit,
            },
        ));
    };
    let mut catalog = downloaded?;
    let order = order::importable(&mut catalog).await;
    let mut plan = plan::plan(&catalog, &order, &client, &mut progress).await?;

    let is_complete = catalog.unsupported.is_empty();
    let (outcome, exit) = if !plan.conflicts.is_empty() {
        (ImportOutcome::Refused, Exit::Conflict)
    } else if !is_complete && !args.skip_unsupported {
        (ImportOutcome::Refused, Exit::Failed)
    } else {
        let outcome = if args.dry_run {
            ImportOutcome::DryRun
        } else {
            upload::upload(&mut plan, &catalog, &client, &mut progress).await?;
            ImportOutcome::Imported
        };
        if is_complete && plan.conflicts.is_empty() {
            (outcome, Exit::Done)
        } else {
            (outcome, Exit::Partial)
        }
    };
    output.clear_progress();
    match global.output {
        OutputFormat::Table => print_summary(outcome, &plan, &catalog, output)?,
        OutputFormat::Json => output.json(&json!({
            "result": outcome,
            "subjects": catalog.subjects.len(),
            "versions_added": plan.additions.len(),
            "versions_deleted": plan.deletions.len(),
            "versions_present": plan.present,
            "settings_changed": plan.settings.len(),
            "conflicts": plan.conflicts,
            "unsupported": catalog.unsupported,
            "warnings": plan.warnings,
        }))?,
    }
    Ok(exit)
}

fn print_summary(
    outcome: ImportOutcome,
    plan: &Plan,
    catalog: &Catalog,
    output: &mut Output,
) -> Result<(), CommandError> {
    print_findings("warning", &plan.warnings, output);
    print_findings("unsupported", &catalog.unsupported, output);
    print_findings("conflict", &plan.conflicts, output);
    let (verb, change) = match outcome {
        ImportOutcome::Imported => ("imported", "changed"),
        ImportOutcome::DryRun => ("would import", "would change"),
        ImportOutcome::Refused if plan.conflicts.is_empty() => {
            output.note("error: nothing was imported, because some parts are not supported");
            output.note("hint: --skip-unsupported imports the rest");
            return Ok(());
        }
        ImportOutcome::Refused => {
            output.note("error: nothing was imported, because of conflicts with this cluster");
            output.note("hint: an id never changes its meaning, so import before anything is registered in a cluster");
            return Ok(());
        }
    };
    output.line(format_args!(
        "{verb} {} from {}; {} already here",
        counted(plan.additions.len(), "version"),
        counted(catalog.subjects.len(), "subject"),
        plan.present
    ))?;
    if !plan.conflicts.is_empty() {
        let versions = counted(plan.conflicts.len(), "version");
        output.note(format_args!(
            "error: the import lacks {versions}, because of conflicts with this cluster"
        ));
    }
    if !plan.deletions.is_empty() {
        let versions = counted(plan.deletions.len(), "version");
        output.line(format_args!(
            "{change} {versions} to softly deleted, as in the other registry"
        ))?;
    }
    let (defaults, subjects): (Vec<_>, Vec<_>) =
        plan.settings.iter().partition(|(name, _)| name.is_none());
    if !defaults.is_empty() {
        output.line(format_args!("{change} the defaults for subjects"))?;
    }
    if !subjects.is_empty() {
        output.line(format_args!(
            "{change} the settings of {}",
            counted(subjects.len(), "subject")
        ))?;
    }
    Ok(())
}

fn print_findings(kind: &str, findings: &[String], output: &mut Output) {
    for finding in findings.iter().take(SHOWN_FINDINGS_MAX) {
        output.note(format_args!("{kind}: {}", one_line(finding)));
    }
    if findings.len() > SHOWN_FINDINGS_MAX {
        let more = findings.len() - SHOWN_FINDINGS_MAX;
        output.note(format_args!(
            "{kind}: {more} more, which --output json lists"
        ));
    }
}

fn counted(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}
