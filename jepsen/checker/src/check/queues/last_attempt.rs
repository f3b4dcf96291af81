//! **last-attempt.** A response with the last attempt of a job contains no other job.
//!
//! Source: a job is given up only after it has failed alone.

use crate::check::Checker;
use crate::history::Action;
use crate::report::{Findings, Property};
use crate::view::View;

pub(crate) struct LastAttempt;

impl Checker for LastAttempt {
    fn check(&self, view: &View<'_>, findings: &mut Findings) {
        for (index, operation) in view.in_time() {
            if let Action::Receive(call) = &operation.action
                && let Some((_, leases)) = call.outcome.ok()
                && leases.len() > 1
                && let Some(last) = leases.iter().find(|lease| lease.is_last_attempt)
            {
                let message = &last.message;
                let what = || {
                    format!(
                        "{} leased the last attempt of offset {} in a batch of {}",
                        message.subscription,
                        message.offset,
                        leases.len()
                    )
                };
                findings.add(
                    Property::LastAttempt,
                    Some(&message.partition),
                    &[index],
                    what,
                );
            }
        }
    }
}
