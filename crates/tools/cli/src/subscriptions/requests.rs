//! `subscription rewind` and `subscription redrive`: sends a request, waits for it, and prints its outcome.

use std::time::Duration;

use flotilla_api_json::RequestOutcomeBody;
use flotilla_client::admin::{
    RedriveOptions, RedriveOutcome, RequestOutcome, RewindOutcome, SubscriptionPhase,
    SubscriptionRequest, SubscriptionState,
};
use flotilla_client::{Admin, OffsetSpec, PartitionIndex, Timestamp, WorkName};
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::arguments::{RedriveArgs, RewindArgs, parse_hours};
use super::redrive_wait::RedriveWait;
use super::{POLL_INTERVAL, describe, render, trial};
use crate::error::CommandError;
use crate::output::{OutputFormat, one_line};
use crate::prompt::Prompt;
use crate::records::Start;
use crate::{Exit, Output};

/// Time for the report of an outcome after its request is no longer listed. Nodes of the first release report none.
const OUTCOME_TIMEOUT: Duration = Duration::from_secs(10);

/// Sends the requests to one subscription.
pub(super) struct Requester<'a> {
    pub(super) admin: Admin,
    pub(super) name: WorkName,
    pub(super) format: OutputFormat,
    pub(super) output: &'a mut Output,
}

/// The rewind that the arguments or the replies at the terminal describe.
pub(super) async fn rewind_request(
    args: &RewindArgs,
    mut prompt: Prompt<'_>,
    now: Timestamp,
) -> Result<(WorkName, SubscriptionRequest), CommandError> {
    let question = "Name of the subscription";
    let name = prompt
        .required(args.name.clone(), "<NAME>", question, WorkName::parse)
        .await?;
    let to = match args.to {
        Some(to) => to,
        None => {
            let asked = prompt.required(args.hours, "<HOURS>", "Number of hours", parse_hours);
            let millis = u64::try_from(asked.await?.as_millis()).unwrap_or(u64::MAX);
            Start::Ago { millis }
        }
    };
    let request = match (to.to_spec(now), args.partition) {
        (OffsetSpec::Offset(offset), partition) => {
            let partition = partition.unwrap_or(PartitionIndex::new(0));
            SubscriptionRequest::RewindToOffsets([(partition, offset)].into())
        }
        (_, Some(_)) => return Err(CommandError::usage("--partition needs an offset in --to")),
        (OffsetSpec::Earliest, _) => SubscriptionRequest::RewindToTime(Timestamp::from_millis(0)),
        (OffsetSpec::Timestamp(at), _) => SubscriptionRequest::RewindToTime(at),
        (OffsetSpec::Latest, _) => SubscriptionRequest::RewindToTime(now),
    };
    Ok((name, request))
}

impl Requester<'_> {
    pub(super) async fn rewind(
        &mut self,
        args: &RewindArgs,
        request: &SubscriptionRequest,
    ) -> Result<Exit, CommandError> {
        let number = if args.skip {
            self.admin.skip_messages(&self.name, request).await
        } else {
            self.admin.request_subscription(&self.name, request).await
        };
        let operation = format!("rewind subscription {}", self.name);
        let number = number.map_err(CommandError::cluster(operation))?;
        let outcome = self.wait(number).await?;
        let mut counts = None;
        if let Some(RequestOutcome::Rewind(outcome)) = outcome {
            if outcome.is_ahead() {
                return Err(CommandError::usage(format!(
                    "subscription {} was not moved, because {} messages before that place still wait: add --skip to skip them",
                    self.name, outcome.waiting
                )));
            }
            counts = Some(rewind_counts(outcome));
        }
        self.print("rewound", number, outcome, counts)?;
        Ok(Exit::Done)
    }

    pub(super) async fn redrive(&mut self, args: &RedriveArgs) -> Result<Exit, CommandError> {
        if args.cancel {
            return self.cancel().await;
        }
        let (admin, name) = (&self.admin, &self.name);
        if let Some(filter) = &args.filter {
            trial::try_redrive(admin, name, filter, self.output).await;
        }
        let options = RedriveOptions {
            messages_max: args.max_messages,
            filter: args.filter.clone(),
            rate: args.rate,
            is_forced: args.force,
        };
        if args.dry_run {
            let messages = admin.dry_run_redrive(name, options).await;
            let operation = format!("count the dead letters of subscription {name}");
            let messages = messages.map_err(CommandError::cluster(operation))?;
            render::dry_run(name, messages, self.format, self.output)?;
            return Ok(Exit::Done);
        }
        let request = SubscriptionRequest::Redrive(options);
        let number = admin.request_subscription(name, &request).await;
        let number = number.map_err(CommandError::cluster(format!(
            "redrive subscription {name}"
        )))?;
        if args.no_wait {
            self.print("accepted", number, None, None)?;
            return Ok(Exit::Done);
        }
        let exit = self.report_redrive(number).await?;
        let state = describe(&self.admin, &self.name).await?.work.state;
        let held = state.map_or(0, |state| state.held_dead_letters);
        if held > 0 {
            self.output.note(render::held(held));
        }
        Ok(exit)
    }

    async fn cancel(&mut self) -> Result<Exit, CommandError> {
        let listed = describe(&self.admin, &self.name).await?.work.requests;
        let operation = format!("cancel the redrive of subscription {}", self.name);
        let canceled = self.admin.cancel_redrives(&self.name).await;
        canceled.map_err(CommandError::cluster(operation))?;
        for (number, request) in listed {
            if matches!(request, SubscriptionRequest::Redrive(_)) {
                self.report_redrive(number).await?;
            }
        }
        Ok(Exit::Done)
    }

    /// Waits until a redrive has ended, and prints its outcome.
    async fn report_redrive(&mut self, number: u64) -> Result<Exit, CommandError> {
        let outcome = self.wait(number).await?;
        let Some(RequestOutcome::Redrive(redrive)) = outcome else {
            self.print("redriven", number, None, None)?;
            self.output
                .note("the node has not reported how many messages it has delivered");
            return Ok(Exit::Done);
        };
        let result = if redrive.is_canceled {
            "canceled"
        } else {
            "redriven"
        };
        self.print(result, number, outcome, Some(redrive_counts(redrive)))?;
        let undelivered = redrive.failed + redrive.held + redrive.remaining;
        Ok(match redrive.delivered {
            _ if undelivered == 0 && !redrive.is_canceled => Exit::Done,
            0 => Exit::Failed,
            _ => Exit::Partial,
        })
    }

    /// Waits until the request is handled, and shows its progress. `None` if no outcome is reported.
    async fn wait(&mut self, number: u64) -> Result<Option<RequestOutcome>, CommandError> {
        let (mut listed_at, mut obstacle) = (Instant::now(), None);
        let mut redrive_wait = RedriveWait::new();
        loop {
            let described = describe(&self.admin, &self.name).await?;
            if let Some(request) = described.work.requests.get(&number) {
                listed_at = Instant::now();
                let is_redrive = matches!(request, SubscriptionRequest::Redrive(_));
                if is_redrive && let Some(note) = redrive_wait.observe(&described) {
                    self.output.note(note);
                }
                match &described.work.state {
                    Some(state) if is_redrive => self.show_redrive(state, &mut obstacle),
                    Some(state) if state.phase == SubscriptionPhase::Failing => {
                        self.show_obstacle("the rewind may wait", state, &mut obstacle);
                    }
                    None if self.output.can_show_progress(false) => self
                        .output
                        .progress("waiting for a node to take over the subscription"),
                    Some(_) | None => {}
                }
            } else {
                let outcome = described.details.requests.outcomes.get(&number);
                if outcome.is_some() || listed_at.elapsed() > OUTCOME_TIMEOUT {
                    self.output.clear_progress();
                    return Ok(outcome.copied());
                }
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    fn show_redrive(
        &mut self,
        state: &SubscriptionState,
        obstacle: &mut Option<SubscriptionPhase>,
    ) {
        let is_stopped = match state.phase {
            SubscriptionPhase::Starting | SubscriptionPhase::Delivering => false,
            SubscriptionPhase::Failing => true,
            SubscriptionPhase::Paused | SubscriptionPhase::BreakerOpen => {
                state.redrive.is_some_and(|(done, total)| done < total)
            }
        };
        if is_stopped {
            self.show_obstacle("the redrive waits", state, obstacle);
        }
        if let Some((done, total)) = state.redrive
            && self.output.can_show_progress(false)
        {
            self.output
                .progress(format_args!("{done} of {total} messages"));
        }
    }

    /// `obstacle` is the latest phase that the user was told about.
    fn show_obstacle(
        &mut self,
        effect: &str,
        state: &SubscriptionState,
        obstacle: &mut Option<SubscriptionPhase>,
    ) {
        if obstacle.replace(state.phase) != Some(state.phase) {
            let (name, phase) = (&self.name, state.phase.as_str());
            let detail = one_line(&state.detail);
            let note = format!("{effect}, because subscription {name} is {phase}. {detail}");
            self.output.note(note.trim_end());
        }
    }

    fn print(
        &mut self,
        result: &str,
        number: u64,
        outcome: Option<RequestOutcome>,
        counts: Option<String>,
    ) -> Result<(), CommandError> {
        let name = self.name.as_str();
        match (self.format, counts) {
            (OutputFormat::Json, _) => self.output.json(&json!({
                "subscription": name,
                "result": result,
                "request": number,
                "outcome": outcome.map(|outcome| RequestOutcomeBody::new(number, outcome)),
            })),
            (OutputFormat::Table, Some(counts)) => self
                .output
                .line(format_args!("subscription {name}: {result}: {counts}")),
            (OutputFormat::Table, None) => self
                .output
                .line(format_args!("subscription {name}: {result}")),
        }
    }
}

fn rewind_counts(outcome: RewindOutcome) -> String {
    with_others(
        format!("{} messages are delivered again", outcome.repeated),
        &[
            (outcome.skipped, "skipped"),
            (outcome.waiting, "earlier ones still wait"),
        ],
    )
}

fn redrive_counts(outcome: RedriveOutcome) -> String {
    let remaining = match (outcome.is_canceled, outcome.total) {
        (true, 0) => return "no message was attempted".to_owned(),
        (false, 0) => return "no dead letters were found".to_owned(),
        (true, _) => "stay in the dead-letter topic",
        (false, _) => "taken over by a later redrive",
    };
    let (delivered, total) = (outcome.delivered, outcome.total);
    with_others(
        format!("{delivered} of {total} messages delivered"),
        &[
            (outcome.failed, "failed again"),
            (outcome.held, "redriven too often or from another topic"),
            (outcome.dropped(), "expired or filtered"),
            (outcome.remaining, remaining),
        ],
    )
}

fn with_others(first: String, others: &[(u64, &str)]) -> String {
    let others = others.iter().filter(|(count, _)| *count > 0);
    others.fold(first, |text, (count, what)| {
        format!("{text}, {count} {what}")
    })
}
