//! `connector verify`: starts a verification, shows its progress, and prints its result.

use std::time::Duration;

use clap::Args;
use flotilla_api_json::VerificationBody;
use flotilla_client::admin::{TableVerification, Verification, VerificationOutcome, VerifyOptions};
use flotilla_client::{Admin, WorkName};
use tokio::time::{Instant, sleep};

use crate::error::CommandError;
use crate::output::{OutputFormat, Table, one_line, time_text_in_seconds};
use crate::{Exit, GlobalOptions, Output};

const POLL_INTERVAL_MIN: Duration = Duration::from_millis(20);
const POLL_INTERVAL_MAX: Duration = Duration::from_millis(500);
/// Interval between lines of progress if stderr is not a terminal.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);
/// A verification begins again if another node takes over the connector.
const STARTS_MAX: u32 = 5;

#[derive(Args, Clone, Debug)]
pub struct VerifyArgs {
    /// Name of the connector
    #[arg(value_parser = WorkName::parse)]
    name: WorkName,
    /// Only this table, as in public.orders; can be repeated
    #[arg(
        long = "table",
        alias = "tables",
        value_name = "TABLE",
        value_delimiter = ','
    )]
    tables: Vec<String>,
    /// Write the events that remove the differences, including deletes; you become the owner of the connector
    #[arg(long)]
    repair: bool,
    /// Rows to read from the database per second [default: the property verify.rows.per.second]
    #[arg(long, value_name = "ROWS", value_parser = clap::value_parser!(u64).range(1..))]
    rate: Option<u64>,
    /// Start nothing: show the result of the verification that runs, or of the latest one
    #[arg(long, conflicts_with_all = ["tables", "repair", "rate"])]
    last: bool,
    /// End the verification that runs
    #[arg(long, conflicts_with_all = ["tables", "repair", "rate", "last"])]
    cancel: bool,
}

pub(super) async fn run(
    args: VerifyArgs,
    global: &GlobalOptions,
    output: &mut Output,
) -> Result<Exit, CommandError> {
    let (admin, name) = (global.admin().await?, &args.name);
    if args.cancel {
        let operation = format!("cancel the verification of connector {name}");
        let cancelled = admin.cancel_verification(name).await;
        let done = match cancelled.map_err(CommandError::cluster(operation))? {
            Some(_) => "the verification is cancelled",
            None => "no verification is running",
        };
        output.result("connector", name.as_str(), done, global.output)?;
        return Ok(Exit::Done);
    }
    let Some(verification) = result(&args, &admin, output).await? else {
        if args.last {
            output.note(format_args!("connector {name} has no verification"));
            return Ok(Exit::NotFound);
        }
        output.note(format_args!(
            "error: connector {name} has moved to another node {STARTS_MAX} times: run `flotilla doctor`"
        ));
        return Ok(Exit::Unavailable);
    };
    output.clear_progress();
    if verification.outcome == VerificationOutcome::Refused {
        return Err(CommandError::usage(verification.detail));
    }
    if global.output == OutputFormat::Json {
        output.json(&VerificationBody::from(&verification))?;
    } else {
        print(name, &verification, output)?;
    }
    Ok(match verification.outcome {
        VerificationOutcome::Equal | VerificationOutcome::Repaired => Exit::Done,
        VerificationOutcome::Different => Exit::Different,
        VerificationOutcome::Incomplete => Exit::Partial,
        _ => Exit::Failed,
    })
}

/// One line for `connector status`.
pub(super) fn summary(verification: &Verification) -> String {
    let time = verification.finished_at.and_then(time_text_in_seconds);
    let (outcome, detail) = (verification.outcome.as_str(), &verification.detail);
    one_line(&format!(
        "last verification: {outcome} at {}: {detail}",
        time.unwrap_or_default()
    ))
}

async fn result(
    args: &VerifyArgs,
    admin: &Admin,
    output: &mut Output,
) -> Result<Option<Verification>, CommandError> {
    let name = &args.name;
    let failed = || CommandError::cluster(format!("verify connector {name}"));
    if args.last {
        return match admin.verification(name, None).await.map_err(failed())? {
            Some(latest) => follow(name, latest, admin, output).await,
            None => Ok(None),
        };
    }
    let mut options = VerifyOptions::default();
    options.tables.clone_from(&args.tables);
    options.repairs = args.repair;
    options.rows_per_second = args.rate;
    for _ in 0..STARTS_MAX {
        let started = admin.start_verification(name, &options).await;
        if let Some(ended) = follow(name, started.map_err(failed())?, admin, output).await? {
            return Ok(Some(ended));
        }
        output.note("another node has taken over the connector: the verification begins again");
    }
    Ok(None)
}

/// Waits for the end of a verification. Returns `None` if the node that captures does not know it.
async fn follow(
    name: &WorkName,
    mut verification: Verification,
    admin: &Admin,
    output: &mut Output,
) -> Result<Option<Verification>, CommandError> {
    let (mut interval, mut noted_at) = (POLL_INTERVAL_MIN, Instant::now());
    while verification.outcome == VerificationOutcome::Running {
        if output.can_show_progress(false) {
            output.progress(&verification.detail);
        } else if noted_at.elapsed() >= PROGRESS_INTERVAL {
            output.note(one_line(&verification.detail));
            noted_at = Instant::now();
        }
        sleep(interval).await;
        interval = (interval * 3 / 2).min(POLL_INTERVAL_MAX);
        let operation = format!("follow the verification of connector {name}");
        let latest = admin.verification(name, Some(&verification.id)).await;
        match latest.map_err(CommandError::cluster(operation))? {
            Some(latest) => verification = latest,
            None => return Ok(None),
        }
    }
    Ok(Some(verification))
}

fn print(
    name: &WorkName,
    verification: &Verification,
    output: &mut Output,
) -> Result<(), CommandError> {
    let tables = &verification.tables;
    if !tables.is_empty() {
        output.line(counts_table(tables))?;
        output.line("")?;
    }
    let mut keys = Table::new(["TABLE", "DIFFERENCE", "KEY", "FIELDS"]);
    for table in tables {
        for one in &table.differences {
            let kind = one.kind.as_str().replace('_', " ");
            keys.row([
                table.table.clone(),
                kind,
                one.key.clone(),
                one.fields.join(", "),
            ]);
        }
    }
    if !keys.is_empty() {
        output.line(keys)?;
        output.line("")?;
    }
    for table in tables {
        for note in table.notes.iter().cloned().chain(unlisted_keys(table)) {
            output.line(one_line(&format!("{}: {note}", table.table)))?;
        }
    }
    if verification.tables_omitted > 0 {
        let count = verification.tables_omitted;
        output.line(format_args!("{count} more tables are not listed"))?;
    }
    let (outcome, detail) = (verification.outcome.as_str(), &verification.detail);
    output.line(one_line(&format!("connector {name}: {outcome}: {detail}")))
}

fn counts_table(tables: &[TableVerification]) -> Table<8> {
    let mut printed = Table::new([
        "TABLE",
        "RESULT",
        "ROWS",
        "EQUAL",
        "MISSING",
        "DIFFERENT",
        "LEFT OVER",
        "REPAIRED",
    ]);
    for table in tables {
        let counts = &table.counts;
        printed.row([
            table.table.clone(),
            table.outcome.as_str().to_owned(),
            counts.rows.to_string(),
            counts.equal.to_string(),
            counts.missing.to_string(),
            counts.different.to_string(),
            counts.left_over.to_string(),
            counts.repaired.to_string(),
        ]);
    }
    printed
}

fn unlisted_keys(table: &TableVerification) -> Option<String> {
    if table.has_hidden_keys {
        let topic = &table.topic;
        return Some(format!(
            "the keys are not shown, because you may not consume topic {topic}"
        ));
    }
    let count = table
        .counts
        .differences()
        .saturating_sub(table.differences.len() as u64);
    (count > 0).then(|| format!("{count} more keys differ, and are not listed"))
}
