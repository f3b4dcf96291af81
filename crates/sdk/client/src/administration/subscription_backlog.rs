//! The unfinished messages of a subscription: whether their number is known, and what those of a queue wait for.

use std::time::Duration;

use flotilla_protocol::v1;
use flotilla_protocol::v1::queue_status::Problem;

/// The part of a subscription's state that can be unknown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct SubscriptionBacklog {
    /// Number of messages that are neither delivered nor dead-lettered. `None` if unknown.
    pub lag_messages: Option<u64>,
    /// Age of the oldest of these messages. `None` if unknown.
    pub lag: Option<Duration>,
    /// Whether all partitions were measured recently. Otherwise the numbers can be too low.
    pub is_complete: bool,
    /// `None` if it is not a queue, or if no node has reported the numbers.
    pub queue: Option<QueueStatus>,
}

/// The unfinished messages of a queue, by what they wait for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct QueueStatus {
    /// Wait for a worker, or were not read yet. `None` if unknown.
    pub due: Option<u64>,
    /// Wait for the time of their next attempt.
    pub delayed: u64,
    /// Wait for an earlier message, because of `ordering` or the limit of unfinished messages.
    pub blocked: u64,
    pub leased: u64,
    /// The `detail` of the state explains it.
    pub problem: Option<QueueProblem>,
}

/// Why a running queue needs attention.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum QueueProblem {
    /// Workers often fail to settle or renew in time.
    LeasesExpire,
    /// Messages are due, and no worker has called for a minute.
    NoWorkers,
    /// Messages cannot reach the workers.
    Stalled,
}

impl SubscriptionBacklog {
    pub(super) fn read(state: &v1::SubscriptionState) -> Self {
        let is_known = !state.lag_incomplete || state.lag_messages > 0;
        let is_age_known = !state.lag_incomplete || state.lag_ms > 0;
        Self {
            lag_messages: is_known.then_some(state.lag_messages),
            lag: is_age_known.then_some(Duration::from_millis(state.lag_ms)),
            is_complete: !state.lag_incomplete,
            queue: state.queue.map(|queue| QueueStatus {
                due: queue.due,
                delayed: queue.delayed,
                blocked: queue.blocked,
                leased: queue.leased,
                problem: QueueProblem::read(queue.problem()),
            }),
        }
    }
}

impl QueueProblem {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::LeasesExpire => "leases-expire",
            Self::NoWorkers => "no-workers",
            Self::Stalled => "stalled",
        }
    }

    const fn read(problem: Problem) -> Option<Self> {
        match problem {
            Problem::Unspecified => None,
            Problem::LeasesExpire => Some(Self::LeasesExpire),
            Problem::NoWorkers => Some(Self::NoWorkers),
            Problem::Stalled => Some(Self::Stalled),
        }
    }
}
