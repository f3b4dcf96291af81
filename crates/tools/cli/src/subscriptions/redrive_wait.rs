//! Explains why a redrive makes no progress although its subscription is running.

use std::time::Duration;

use flotilla_client::admin::{DetailedSubscription, SubscriptionPhase};
use tokio::time::Instant;

use crate::output::one_line;

/// A redrive with the lowest rate shows progress within this time.
const EXPLAIN_AFTER: Duration = Duration::from_secs(3);

pub(super) struct RedriveWait {
    progress: Option<(u64, u64)>,
    progressed_at: Instant,
    explained: Vec<&'static str>,
}

impl RedriveWait {
    pub(super) fn new() -> Self {
        Self {
            progress: None,
            progressed_at: Instant::now(),
            explained: Vec::new(),
        }
    }

    /// Returns a note, once for each cause.
    pub(super) fn observe(&mut self, subscription: &DetailedSubscription) -> Option<String> {
        let state = subscription.work.state.as_ref();
        let progress = state.and_then(|state| state.redrive);
        if progress != self.progress {
            self.progress = progress;
            self.progressed_at = Instant::now();
        }
        let cause = cause(subscription)?;
        if self.progressed_at.elapsed() < EXPLAIN_AFTER || self.explained.contains(&cause) {
            return None;
        }
        self.explained.push(cause);
        let detail = match state {
            Some(state) if !state.detail.is_empty() => format!(" ({})", one_line(&state.detail)),
            _ => String::new(),
        };
        Some(format!(
            "the redrive waits for {cause}{detail}. It continues if you interrupt this command"
        ))
    }
}

/// `None` if the phase is the cause.
fn cause(subscription: &DetailedSubscription) -> Option<&'static str> {
    let state = subscription.work.state.as_ref();
    let Some(state) = state.filter(|state| state.phase != SubscriptionPhase::Starting) else {
        return Some("a node to take over the subscription");
    };
    if state.phase != SubscriptionPhase::Delivering {
        return None;
    }
    Some(match subscription.details.backlog.queue {
        _ if state.redrive.is_none() => "the node to select the dead letters",
        Some(queue) if queue.leased > 0 => {
            "workers to settle their messages, which `subscription leases` lists"
        }
        Some(queue) if queue.due == Some(0) && queue.delayed > 0 => {
            "delayed messages, which `subscription retries` lists"
        }
        _ if subscription.details.delivery.is_queue() => "a worker to receive the messages",
        _ if state.waiting_for_retry > 0 => "the retries of failed messages",
        _ => "the endpoint",
    })
}
