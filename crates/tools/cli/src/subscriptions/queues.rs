//! `subscription receive`, `settle` and `leases`: works with the messages of a queue.

use std::time::Duration;

use clap::{ArgGroup, Args};
use flotilla_api_json::{LeasesBody, SettlementBody};
use flotilla_client::{
    Client, LeasedMessage, ReceiveOptions, Settlement, SettlementOutcome, WorkName,
};
use serde::Serialize;

use crate::error::CommandError;
use crate::output::{OutputFormat, Table, one_line, or_dash};
use crate::records::RecordJson;
use crate::values::parse_duration;
use crate::{Exit, Output};

#[derive(Args, Clone, Debug)]
pub struct ReceiveArgs {
    /// Name of the queue
    #[arg(value_parser = WorkName::parse)]
    name: WorkName,
    /// Maximum number of messages
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    max: u32,
    /// How long to wait for the first message
    #[arg(long, value_name = "TIME", default_value = "20s", value_parser = parse_duration)]
    wait: Duration,
    /// Accept the messages once they are printed
    #[arg(long)]
    accept: bool,
    /// Name of the worker, for `subscription leases`, traces and dead letters [default: the principal]
    #[arg(long, value_name = "NAME")]
    worker: Option<String>,
}

#[derive(Args, Clone, Debug)]
#[command(group = ArgGroup::new("settlements").required(true).multiple(true))]
#[command(group = ArgGroup::new("delayed").multiple(true))]
pub struct SettleArgs {
    /// Name of the queue
    #[arg(value_parser = WorkName::parse)]
    name: WorkName,
    /// The message is done; can be repeated, like the next four options
    #[arg(long, value_name = "RECEIPT", group = "settlements")]
    accept: Vec<String>,
    /// The attempt has failed: the message comes again, or becomes a dead letter after its last attempt
    #[arg(long, value_name = "RECEIPT", groups = ["settlements", "delayed"])]
    release: Vec<String>,
    /// The message comes again, without using an attempt
    #[arg(long, value_name = "RECEIPT", groups = ["settlements", "delayed"])]
    defer: Vec<String>,
    /// The message becomes a dead letter at once
    #[arg(long, value_name = "RECEIPT", group = "settlements")]
    reject: Vec<String>,
    /// The lease starts again
    #[arg(long, value_name = "RECEIPT", group = "settlements")]
    renew: Vec<String>,
    /// Time until released or deferred messages come again [default: the backoff of the queue; 0 for --defer]
    #[arg(long, value_name = "TIME", value_parser = parse_duration, requires = "delayed")]
    delay: Option<Duration>,
    /// Why messages are released or rejected, for traces and dead letters
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
}

#[derive(Serialize)]
struct MessageJson<'a> {
    receipt: &'a str,
    id: &'a str,
    attempt: u32,
    #[serde(flatten)]
    record: RecordJson<'a>,
}

pub(super) async fn receive(
    args: ReceiveArgs,
    client: &Client,
    format: OutputFormat,
    output: &mut Output,
) -> Result<Exit, CommandError> {
    let name = &args.name;
    let queue = client.queue(name.clone());
    let mut options = ReceiveOptions::default();
    options.messages_max = args.max;
    options.wait = args.wait;
    options.worker = args.worker.unwrap_or_default();
    let received = queue.receive(&options).await;
    let received = received.map_err(CommandError::cluster(format!("receive from queue {name}")))?;
    if received.messages.is_empty() {
        let why = if received.detail.is_empty() {
            "no message is due"
        } else {
            &received.detail
        };
        output.note(format_args!("queue {name}: {}", one_line(why)));
        return Ok(Exit::Done);
    }
    print_messages(&received.messages, format, output)?;
    if !args.accept {
        return Ok(Exit::Done);
    }
    output.flush()?;
    let settlements: Vec<_> = received
        .messages
        .iter()
        .map(LeasedMessage::accept)
        .collect();
    let outcomes = queue.settle(&settlements).await;
    let outcomes = outcomes.map_err(CommandError::cluster(format!(
        "accept messages of queue {name}"
    )))?;
    Ok(report_refusals(&settlements, &outcomes, output))
}

pub(super) async fn settle(
    args: SettleArgs,
    client: &Client,
    format: OutputFormat,
    output: &mut Output,
) -> Result<Exit, CommandError> {
    let name = &args.name;
    let reason = args.reason.as_deref().unwrap_or_default();
    let releases = args.release.iter().map(|receipt| {
        let release = Settlement::release(receipt).because(reason);
        match args.delay {
            Some(delay) => release.after(delay),
            None => release,
        }
    });
    let mut settlements: Vec<_> = args
        .accept
        .iter()
        .map(|receipt| Settlement::accept(receipt))
        .collect();
    settlements.extend(releases);
    settlements.extend(
        args.reject
            .iter()
            .map(|receipt| Settlement::reject(receipt).because(reason)),
    );
    settlements.extend(args.renew.iter().map(|receipt| Settlement::renew(receipt)));
    let delay = args.delay.unwrap_or_default();
    settlements.extend(
        args.defer
            .iter()
            .map(|receipt| Settlement::defer(receipt).after(delay)),
    );
    let outcomes = client.queue(name.clone()).settle(&settlements).await;
    let outcomes = outcomes.map_err(CommandError::cluster(format!(
        "settle messages of queue {name}"
    )))?;
    if format == OutputFormat::Json {
        output.json(
            &serde_json::json!({ "settlements": SettlementBody::list(&settlements, &outcomes) }),
        )?;
    } else {
        let mut table = Table::new(["RECEIPT", "OUTCOME"]);
        for (settlement, outcome) in settlements.iter().zip(&outcomes) {
            table.row([settlement.receipt().to_owned(), outcome.as_str().to_owned()]);
        }
        output.line(table)?;
    }
    Ok(report_refusals(&settlements, &outcomes, output))
}

pub(super) async fn leases(
    name: WorkName,
    client: &Client,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    let described = client.queue(name.clone()).describe().await;
    let described = described.map_err(CommandError::cluster(format!(
        "list the leases of queue {name}"
    )))?;
    if format == OutputFormat::Json {
        return output.json(&LeasesBody::from(described));
    }
    let mut workers = Table::new(["WORKER", "LEASED", "WAITING CALLS"]);
    for worker in described.workers {
        workers.row([
            worker.name,
            worker.leased_messages.to_string(),
            worker.waiting_calls.to_string(),
        ]);
    }
    output.line(workers)?;
    let mut leases = Table::new([
        "PARTITION",
        "OFFSET",
        "ATTEMPT",
        "WORKER",
        "LEASED",
        "EXPIRES",
    ]);
    for lease in described.leases {
        leases.row([
            lease.partition.to_string(),
            lease.offset.to_string(),
            lease.attempt.to_string(),
            lease.worker,
            or_dash(lease.leased_at.to_rfc_3339()),
            or_dash(lease.expires_at.to_rfc_3339()),
        ]);
    }
    if leases.is_empty() {
        return Ok(());
    }
    output.line("")?;
    output.line(leases)
}

fn print_messages(
    messages: &[LeasedMessage],
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    if format == OutputFormat::Json {
        return messages.iter().try_for_each(|message| {
            output.json(&MessageJson {
                receipt: &message.receipt,
                id: &message.id,
                attempt: message.attempt,
                record: RecordJson::from(&message.record),
            })
        });
    }
    let text =
        |bytes: &Option<bytes::Bytes>| or_dash(bytes.as_deref().map(String::from_utf8_lossy));
    let mut table = Table::new(["RECEIPT", "ATTEMPT", "KEY", "VALUE"]);
    for message in messages {
        let record = &message.record;
        table.row([
            message.receipt.clone(),
            message.attempt.to_string(),
            text(&record.key),
            text(&record.value),
        ]);
    }
    output.line(table)
}

fn report_refusals(
    settlements: &[Settlement],
    outcomes: &[SettlementOutcome],
    output: &mut Output,
) -> Exit {
    let mut refused = 0;
    for (settlement, outcome) in settlements.iter().zip(outcomes) {
        if let Some(explanation) = outcome.explanation() {
            refused += 1;
            output.note(format_args!(
                "error: {}: {explanation}",
                one_line(settlement.receipt())
            ));
        }
    }
    match refused {
        0 => Exit::Done,
        _ if refused == settlements.len() => Exit::Failed,
        _ => Exit::Partial,
    }
}
