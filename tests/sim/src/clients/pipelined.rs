//! A producer without idempotence that does not wait for responses.
//!
//! After an error, it waits for all responses and sends the refused records again, in order and before any new one. It
//! does not send a record again that may be stored.

use std::time::Duration;

use flotilla_checker::history::ClientKind;
use flotilla_types::RaftGroupId;
use rand::RngExt;

use super::producers::places;
use super::{ClientContext, Guess};
use crate::calls::{Request, Response};
use crate::record::{batch, produce};

/// Number of batches in flight, and the time between two of them in milliseconds. Together they last longer than the
/// lease of a leader.
const IN_FLIGHT: usize = 20;
const GAP_MS: std::ops::Range<u64> = 30..90;
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(4);
const RETRY_DELAY_MS: u64 = 300;

pub(super) async fn send(mut field: ClientContext, group: RaftGroupId) {
    let mut process = field.process().through(ClientKind::Pipelined);
    let mut guess = Guess::new(&mut field);
    let mut waiting = Vec::new();
    while !field.is_over() {
        waiting.resize_with(IN_FLIGHT, || process.next_value());
        let batches = waiting.iter().map(|value| batch(group, &[*value], None));
        let gap = Duration::from_millis(field.rng.random_range(GAP_MS));
        let request = Request::AppendPipelined(group, batches.collect(), gap);
        let begin = |value| (value, process.begin(produce(group, &[value])));
        let sent: Vec<_> = waiting.drain(..).map(begin).collect();
        let responses = match field.ask_within(RESPONSE_TIMEOUT, guess.0, request).await {
            Some(Response::Pipelined(responses)) => responses,
            Some(Response::Refused { reason, leader }) => {
                let refusal = |_| Response::Refused {
                    reason: reason.clone(),
                    leader,
                };
                (0..sent.len()).map(refusal).collect()
            }
            Some(_) | None => sent.iter().map(|_| Response::Unknown).collect(),
        };
        let mut first_failure = None;
        for ((value, pending), response) in sent.into_iter().zip(responses) {
            match response {
                Response::Appended(appended) => pending.ok(places(&appended)),
                Response::Refused { reason, leader } => {
                    pending.failed(&reason);
                    waiting.push(value);
                    first_failure.get_or_insert(leader);
                }
                Response::Rejected(rejection) => {
                    pending.failed(&rejection.to_string());
                    waiting.push(value);
                }
                _ => {
                    pending.unknown("no answer");
                    first_failure.get_or_insert(None);
                }
            }
        }
        if let Some(leader) = first_failure {
            guess.correct(&mut field, leader);
            field.pause(RETRY_DELAY_MS).await;
        }
    }
}
