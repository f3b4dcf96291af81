//! `subscription retries` and `retry`: lists and starts the messages of a queue that wait for a backoff or a delay.

use clap::Args;
use flotilla_api_json::{RetriesBody, StartedRetriesBody};
use flotilla_client::{Client, RetryPosition, WorkName};

use crate::error::CommandError;
use crate::output::{OutputFormat, Table, or_dash};
use crate::{Exit, Output};

#[derive(Args, Clone, Debug)]
pub struct RetriesArgs {
    /// Name of the queue
    #[arg(value_parser = WorkName::parse)]
    name: WorkName,
    /// Maximum number of messages
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    limit: u32,
    /// Continue after this position
    #[arg(long, value_name = "POSITION")]
    after: Option<RetryPosition>,
}

#[derive(Args, Clone, Debug)]
pub struct RetryArgs {
    /// Name of the queue
    #[arg(value_parser = WorkName::parse)]
    name: WorkName,
    /// Messages as `subscription retries` lists them, such as 3/17
    #[arg(value_name = "POSITION", required_unless_present = "all")]
    positions: Vec<RetryPosition>,
    /// All waiting messages
    #[arg(long, conflicts_with = "positions")]
    all: bool,
}

pub(super) async fn list(
    args: RetriesArgs,
    client: &Client,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    let name = &args.name;
    let page = client
        .queue(name.clone())
        .retries(args.after, args.limit)
        .await;
    let page = page.map_err(CommandError::cluster(format!(
        "list the retries of queue {name}"
    )))?;
    if format == OutputFormat::Json {
        return output.json(&RetriesBody::from(page));
    }
    let mut table = Table::new(["POSITION", "USED ATTEMPTS", "FIRST ATTEMPT", "DUE"]);
    for retry in &page.retries {
        table.row([
            retry.position.to_string(),
            retry.attempts.to_string(),
            or_dash(retry.first_attempt_at.to_rfc_3339()),
            or_dash(retry.due_at.to_rfc_3339()),
        ]);
    }
    output.line(table)?;
    if let Some(next) = page.next {
        output.note(format_args!(
            "{} messages wait in all: continue with --after {next}",
            page.total
        ));
    }
    Ok(())
}

pub(super) async fn start(
    mut args: RetryArgs,
    client: &Client,
    format: OutputFormat,
    output: &mut Output,
) -> Result<Exit, CommandError> {
    args.positions.sort_unstable_by_key(|position| {
        (position.is_redriven, position.partition, position.offset)
    });
    args.positions.dedup();
    let name = &args.name;
    let queue = client.queue(name.clone());
    let started = if args.all {
        queue.start_all_retries().await
    } else {
        queue.start_retries(&args.positions).await
    };
    let started = started.map_err(CommandError::cluster(format!(
        "start the retries of queue {name}"
    )))?;
    match format {
        OutputFormat::Json => output.json(&StartedRetriesBody { started })?,
        OutputFormat::Table => {
            output.line(format_args!("queue {name}: retries started: {started}"))?
        }
    }
    let missing = (args.positions.len() as u64).saturating_sub(started);
    if missing == 0 {
        return Ok(Exit::Done);
    }
    output.note(format_args!(
        "error: no retry waits at {missing} of the positions: `flotilla subscription retries {name}` lists the waiting ones"
    ));
    Ok(if started == 0 {
        Exit::Failed
    } else {
        Exit::Partial
    })
}
