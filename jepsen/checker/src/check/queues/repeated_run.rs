//! **repeated-run.** A job runs again only after a fault, or after its worker has released, deferred or abandoned it. A worker
//! that is late explains a repetition only if another one may have had the job before the acceptance.
//!
//! Source: without a fault, a job runs once, and a late acceptance counts if no other worker has had the job.

use crate::check::Checker;
use crate::history::{SettleAction, SettleOutcome};
use crate::report::{Findings, Property};
use crate::view::{Ending, LeaseView, View};

pub(crate) struct RepeatedRun;

impl Checker for RepeatedRun {
    fn check(&self, view: &View<'_>, findings: &mut Findings) {
        for (name, queue) in &view.subscriptions {
            for runs in queue.runs_by_job() {
                for (run, next) in runs.iter().zip(&runs[1..]) {
                    let Some(ending) = run.ending else {
                        continue;
                    };
                    let start = run.asked_at.min(next.asked_at);
                    if !is_ignored(ending, next)
                        || view.disturbances.overlap(start, next.received_at)
                    {
                        continue;
                    }
                    let message = &run.lease.message;
                    let what = || {
                        let offset = message.offset;
                        format!(
                            "{name} ran offset {offset} again, although its worker had finished it and no fault was active"
                        )
                    };
                    let operations = [run.operation, ending.operation, next.operation];
                    findings.add(
                        Property::RepeatedRun,
                        Some(&message.partition),
                        &operations,
                        what,
                    );
                }
            }
        }
    }
}

/// Whether this ending should have prevented the next run.
fn is_ignored(ending: Ending, next: &LeaseView<'_>) -> bool {
    let earlier_response = ending.response.filter(|(at, _)| *at < next.asked_at);
    match (ending.action, earlier_response) {
        (SettleAction::Accept, Some((_, SettleOutcome::Refused))) => true,
        (SettleAction::Accept | SettleAction::Reject, None | Some((_, SettleOutcome::Refused))) => {
            ending.is_in_time
        }
        // A run after a confirmation violates `returned-message`.
        _ => false,
    }
}
