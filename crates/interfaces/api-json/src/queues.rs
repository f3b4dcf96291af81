//! The workers of a queue, and the outcomes of their settlements.

use flotilla_client::{QueueDescription, Settlement, SettlementOutcome};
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
