//! **lost-attempt.** Without a fault, the first run of a job is attempt 1. Each run uses at most one attempt, and a deferred
//! run uses none.
//!
//! Source: an attempt is counted against a job only if a worker got it.

use std::collections::HashMap;

use crate::check::Checker;
use crate::history::{Action, Nanos, RecordValue, SettleAction};
use crate::report::{Findings, Property};
use crate::view::{LeaseView, SubscriptionView, View};

pub(crate) struct LostAttempt;

impl Checker for LostAttempt {
    fn check(&self, view: &View<'_>, findings: &mut Findings) {
        for (name, queue) in &view.subscriptions {
            let sent_at = send_times(view, queue);
            for runs in queue.runs_by_job() {
                let message = &runs[0].lease.message;
                // A job that was never sent violates `invented-delivery`.
                let Some(mut since) = message.value.and_then(|value| sent_at.get(&value).copied())
                else {
                    continue;
                };
                let mut expected = 1;
                for run in runs {
                    let attempt = run.lease.message.attempt;
                    if attempt > expected && !view.disturbances.overlap(since, run.received_at) {
                        let what = || {
                            let offset = message.offset;
                            format!(
                                "{name} leased offset {offset} as attempt {attempt} instead of {expected}, and no fault was active"
                            )
                        };
                        findings.add(
                            Property::LostAttempt,
                            Some(&message.partition),
                            &[run.operation],
                            what,
                        );
                    }
                    expected = attempt + u32::from(!is_deferred(run));
                    since = run.asked_at;
                }
            }
        }
    }
}

fn is_deferred(run: &LeaseView<'_>) -> bool {
    run.ending
        .is_some_and(|ending| ending.action == SettleAction::Defer && ending.is_in_time)
}

/// When each record of the queue's topic was first sent.
fn send_times(view: &View<'_>, queue: &SubscriptionView<'_>) -> HashMap<RecordValue, Nanos> {
    let topic = queue
        .leases
        .first()
        .map(|run| run.lease.message.partition.topic());
    let mut times = HashMap::new();
    for (_, operation) in view.in_time() {
        if let Action::Produce(call) = &operation.action
            && Some(call.request.partition.topic()) == topic
        {
            for record in &call.request.records {
                times.entry(record.value).or_insert(operation.invoked_at);
            }
        }
    }
    times
}
