//! The ways in which a lease ends, each as the end of an attempt.

use std::time::Duration;

use flotilla_types::Defect;

use super::lease::Lease;
use super::terms::Terms;
use crate::attempted::Attempted;
use crate::endpoint::{Ended, Health, Verdict};
use crate::limits::RESPONSE_EXCERPT_BYTES_MAX;
use crate::progress::{FailedLease, OpenMessage};
use crate::retries::Cause;

#[derive(Clone, Copy)]
pub(super) enum Ending<'a> {
    Accepted,
    Released {
        delay: Option<Duration>,
        reason: &'a str,
    },
    Rejected {
        reason: &'a str,
    },
    Deferred {
        delay: Option<Duration>,
    },
    Abandoned {
        cause: Cause,
        reason: &'a str,
    },
    Expired {
        cause: Cause,
    },
}

pub(crate) struct EndedLease {
    pub(crate) attempted: Attempted,
    pub(crate) cause: Cause,
    failed: Option<FailedLease>,
}

impl Ending<'_> {
    pub(super) fn of(self, lease: Lease, terms: Terms) -> EndedLease {
        let (verdict, detail) = self.verdict(&lease.worker);
        let (cause, is_lost) = match self {
            Self::Abandoned { cause, .. } | Self::Expired { cause } => (cause, true),
            Self::Deferred { .. } => (Cause::Deferral, false),
            Self::Accepted | Self::Released { .. } | Self::Rejected { .. } => {
                (Cause::Worker, false)
            }
        };
        let health = if verdict == Verdict::Done {
            Health::Accepts
        } else {
            Health::Refuses
        };
        let batch_size = lease.grant.batch_size;
        let is_stored = terms.can_save && !matches!(cause, Cause::Deferral);
        let attempted = Attempted {
            operation: lease.operation,
            attempt: lease.grant.attempt,
            started_at: lease.leased_at,
            duration: lease.age(terms.clock),
            message: lease.message,
            ended: Ended {
                verdict,
                health,
                status: None,
                detail,
            },
            corrections: 0,
        };
        EndedLease {
            attempted,
            cause,
            failed: is_stored.then_some(FailedLease {
                batch_size,
                is_lost,
            }),
        }
    }

    fn verdict(self, worker: &str) -> (Verdict, String) {
        let retry = |after| Verdict::Retry { after };
        match self {
            Self::Accepted => (Verdict::Done, String::new()),
            Self::Released { delay, reason } => (retry(delay), explain("released", worker, reason)),
            Self::Rejected { reason } => (Verdict::DeadLetter, explain("rejected", worker, reason)),
            Self::Deferred { delay } => (retry(delay), explain("deferred", worker, "")),
            Self::Abandoned { reason, .. } => (retry(None), explain("released", worker, reason)),
            Self::Expired { .. } if Defect::DropExpired.is_planted() => {
                (Verdict::Done, String::new())
            }
            Self::Expired { .. } => (retry(None), format!("the lease of {worker} has expired")),
        }
    }
}

impl EndedLease {
    /// Adds what the next lease of the message needs to know about this one.
    pub(crate) fn note_in(&self, open: OpenMessage) -> OpenMessage {
        OpenMessage {
            failed_lease: self.failed.or(open.failed_lease),
            ..open
        }
    }
}

fn explain(action: &str, worker: &str, reason: &str) -> String {
    match &reason[..reason.floor_char_boundary(RESPONSE_EXCERPT_BYTES_MAX)] {
        "" => format!("{action} by {worker}"),
        reason => format!("{action} by {worker}: {reason}"),
    }
}
