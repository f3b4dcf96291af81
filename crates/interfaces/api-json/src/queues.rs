//! The workers of a queue, the outcomes of their settlements, and its waiting retries.

use flotilla_client::{QueueDescription, RetryPage, Settlement, SettlementOutcome};
use serde::Serialize;
use utoipa::ToSchema;

/// Which workers hold which messages.
#[derive(Debug, Serialize, ToSchema)]
pub struct LeasesBody {
    /// Node that delivers the messages.
    node: u64,
    /// Workers that hold or wait for messages, sorted by name. At most 1,000.
    workers: Vec<WorkerBody>,
    /// The 200 oldest leases.
    leases: Vec<LeaseBody>,
}

#[derive(Debug, Serialize, ToSchema)]
#[schema(as = QueueWorker)]
struct WorkerBody {
    name: String,
    leased_messages: u32,
    waiting_calls: u32,
}

#[derive(Debug, Serialize, ToSchema)]
#[schema(as = QueueLease)]
struct LeaseBody {
    partition: u32,
    offset: u64,
    #[schema(minimum = 1)]
    attempt: u32,
    worker: String,
    leased_at: Option<String>,
    expires_at: Option<String>,
}

/// The outcome for one receipt.
#[derive(Debug, Serialize, ToSchema)]
pub struct SettlementBody {
    receipt: String,
    /// `settled` or `already-finished` after a success. Otherwise `stale`, `invalid` or `not-renewed`.
    outcome: &'static str,
    /// What a refusal means.
    #[serde(skip_serializing_if = "Option::is_none")]
    detail: Option<&'static str>,
}

/// Messages that wait for a backoff or a delay.
#[derive(Debug, Serialize, ToSchema)]
pub struct RetriesBody {
    /// By partition and offset, with redriven dead letters last.
    retries: Vec<RetryBody>,
    /// Of all pages.
    total: u64,
    /// `after` for the next page. Absent on the last one.
    #[serde(skip_serializing_if = "Option::is_none")]
    next: Option<String>,
}

#[derive(Debug, Serialize, ToSchema)]
#[schema(as = WaitingRetry)]
struct RetryBody {
    /// Names the retry in a request to start it.
    position: String,
    partition: u32,
    offset: u64,
    /// Whether it is a redriven dead letter. The partition and the offset are then those of the dead-letter topic.
    redriven: bool,
    /// The attempts that it has used.
    attempts: u32,
    due_at: Option<String>,
    first_attempt_at: Option<String>,
}

#[derive(Debug, Serialize, ToSchema)]
pub struct StartedRetriesBody {
    /// How many messages were waiting, and are due now.
    pub started: u64,
}

impl From<RetryPage> for RetriesBody {
    fn from(page: RetryPage) -> Self {
        let retries = page.retries.into_iter().map(|retry| RetryBody {
            position: retry.position.to_string(),
            partition: retry.position.partition.get(),
            offset: retry.position.offset.get(),
            redriven: retry.position.is_redriven,
            attempts: retry.attempts,
            due_at: retry.due_at.to_rfc_3339(),
            first_attempt_at: retry.first_attempt_at.to_rfc_3339(),
        });
        Self {
            retries: retries.collect(),
            total: page.total,
            next: page.next.map(|position| position.to_string()),
        }
    }
}

impl From<QueueDescription> for LeasesBody {
    fn from(description: QueueDescription) -> Self {
        let workers = description.workers.into_iter().map(|worker| WorkerBody {
            name: worker.name,
            leased_messages: worker.leased_messages,
            waiting_calls: worker.waiting_calls,
        });
        let leases = description.leases.into_iter().map(|lease| LeaseBody {
            partition: lease.partition.get(),
            offset: lease.offset.get(),
            attempt: lease.attempt,
            worker: lease.worker,
            leased_at: lease.leased_at.to_rfc_3339(),
            expires_at: lease.expires_at.to_rfc_3339(),
        });
        Self {
            node: description.node.get(),
            workers: workers.collect(),
            leases: leases.collect(),
        }
    }
}

impl SettlementBody {
    pub fn list(settlements: &[Settlement], outcomes: &[SettlementOutcome]) -> Vec<Self> {
        let pairs = settlements.iter().zip(outcomes);
        let bodies = pairs.map(|(settlement, outcome)| Self {
            receipt: settlement.receipt().to_owned(),
            outcome: outcome.as_str(),
            detail: outcome.explanation(),
        });
        bodies.collect()
    }
}
