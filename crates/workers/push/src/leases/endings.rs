//! The ways in which a lease ends, each as the end of an attempt.

use std::time::Duration;

use flotilla_client::Timestamp;
use flotilla_types::Defect;

use super::table::Lease;
use crate::attempted::Attempted;
use crate::endpoint::{Ended, Health, Verdict};
use crate::limits::RESPONSE_EXCERPT_BYTES_MAX;

pub(super) enum Ending<'a> {
    Accepted,
    Released {
        delay: Option<Duration>,
        reason: &'a str,
    },
    Rejected {
        reason: &'a str,
    },
    Expired,
}

impl Ending<'_> {
    pub(super) fn of(self, lease: Lease, now: Timestamp) -> Attempted {
        let worker = &lease.worker;
        let (verdict, detail) = match self {
            Self::Accepted => (Verdict::Done, String::new()),
            Self::Released { delay, reason } => (
                Verdict::Retry { after: delay },
                explain("released", worker, reason),
            ),
            Self::Rejected { reason } => (Verdict::DeadLetter, explain("rejected", worker, reason)),
            Self::Expired if Defect::DropExpired.is_planted() => (Verdict::Done, String::new()),
            Self::Expired => (
                Verdict::Retry { after: None },
                format!("the lease of {worker} has expired"),
            ),
        };
        let health = if verdict == Verdict::Done {
            Health::Accepts
        } else {
            Health::Refuses
        };
        Attempted {
            operation: lease.operation,
            attempt: lease.attempt,
            started_at: lease.leased_at,
            duration: age(&lease, now),
            message: lease.message,
            ended: Ended {
                verdict,
                health,
                status: None,
                detail,
            },
            corrections: 0,
        }
    }
}

/// For how long the message has been leased.
pub(super) fn age(lease: &Lease, now: Timestamp) -> Duration {
    let age_ms = now.as_millis().saturating_sub(lease.leased_at.as_millis());
    Duration::from_millis(age_ms.try_into().unwrap_or_default())
}

fn explain(action: &str, worker: &str, reason: &str) -> String {
    match &reason[..reason.floor_char_boundary(RESPONSE_EXCERPT_BYTES_MAX)] {
        "" => format!("{action} by {worker}"),
        reason => format!("{action} by {worker}: {reason}"),
    }
}
