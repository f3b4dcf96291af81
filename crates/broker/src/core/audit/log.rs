//! The entries that wait, and the loop that stores them.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use flotilla_protocol::{ApiError, v1};
use flotilla_types::limits::RECORD_BYTES_MAX;
use flotilla_types::{ErrorCode, PartitionIndex, Principal, TopicName};
use metrics::{counter, describe_counter};
use parking_lot::Mutex;
use serde_json::json;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep, timeout};

use super::change::Change;
use super::repeats::Repeats;
use crate::node::Node;
use crate::topics::InternalTopic;

pub(crate) const TOPIC: &str = "_flotilla.audit";
const DROPPED: &str = "flotilla_audit_dropped_total";
const RETENTION_MS: u64 = 90 * 24 * 3_600_000;
/// Further entries are only in the log of the node.
const WAITING_MAX: usize = 1_000;
/// The largest entries still fit into one batch.
const BATCH_ENTRIES_MAX: usize = 16;
/// Maximum time for which a response waits for its entry.
const STORE_LIMIT: Duration = Duration::from_secs(2);
const PAUSE: Duration = Duration::from_secs(1);

pub(crate) struct AuditLog {
    queue: mpsc::Sender<Waiting>,
    /// The writer takes it.
    waiting: Mutex<Option<mpsc::Receiver<Waiting>>>,
    repeats: Mutex<Repeats>,
    /// Responses do not wait while entries cannot be stored.
    is_failing: AtomicBool,
}

struct Waiting {
    record: v1::Record,
    /// Dropped when the record is stored.
    _stored: oneshot::Sender<()>,
}

impl AuditLog {
    pub(crate) fn new() -> Self {
        describe_counter!(
            DROPPED,
            "Entries of the audit log that are only in the log of the node, because too many were waiting"
        );
        counter!(DROPPED).absolute(0);
        let (queue, waiting) = mpsc::channel(WAITING_MAX);
        Self {
            queue,
            waiting: Mutex::new(Some(waiting)),
            repeats: Mutex::default(),
            is_failing: AtomicBool::new(false),
        }
    }

    /// Queues an entry. The future, if there is one, waits until it is stored or the time limit is reached.
    pub(super) fn record(
        &self,
        node: &Node,
        caller: &Principal,
        change: Change,
        error: Option<ErrorCode>,
    ) -> Option<impl Future<Output = ()> + use<>> {
        let series = match error {
            Some(ErrorCode::PermissionDenied) => Some(caller.to_string()),
            _ if change.can_be_routine => Some(format!("{caller} {}", change.resource)),
            _ => None,
        };
        if series.is_some_and(|series| !self.repeats.lock().admit(series, Instant::now())) {
            return None;
        }
        let now = node.now();
        let entry = json!({
            "time": now.to_rfc_3339(),
            "node": node.id.get(),
            "principal": caller.to_string(),
            "action": change.action,
            "resource": change.resource,
            "details": change.details,
            "outcome": error.map_or("OK", ErrorCode::as_str),
        });
        tracing::info!(%entry, "audit");
        let record = v1::Record {
            key: Some(change.resource.into()),
            value: Some(entry.to_string().into()),
            timestamp_ms: Some(now.as_millis()),
            // An append whose result is unknown is repeated.
            message_id: Some(format!("{:032x}", rand::random::<u128>())),
            headers: Vec::new(),
        };
        let (_stored, stored) = oneshot::channel();
        if self.queue.try_send(Waiting { record, _stored }).is_err() {
            counter!(DROPPED).increment(1);
        }
        let is_failing = self.is_failing.load(Ordering::Relaxed);
        (!is_failing).then_some(async { drop(timeout(STORE_LIMIT, stored).await) })
    }
}

/// Stores the entries until the node stops.
pub(crate) async fn write(node: Arc<Node>) {
    let writing = async {
        let log = node.audit.as_ref()?;
        let (mut waiting, mut batch) = (log.waiting.lock().take()?, Vec::new());
        while waiting.recv_many(&mut batch, BATCH_ENTRIES_MAX).await > 0 {
            while let Err(error) = store(&node, &batch).await {
                if !log.is_failing.swap(true, Ordering::Relaxed) {
                    tracing::warn!(%error, "the audit log cannot be written: its entries wait in memory");
                }
                sleep(PAUSE).await;
            }
            log.is_failing.store(false, Ordering::Relaxed);
            batch.clear();
        }
        Some(())
    };
    node.stop.run_until_cancelled(writing).await;
}

async fn store(node: &Arc<Node>, batch: &[Waiting]) -> Result<(), ApiError> {
    node.refuse_early("the audit log").await?;
    let name = TopicName::parse(TOPIC)?;
    let topic = InternalTopic {
        name: name.clone(),
        partitions: 1,
        config: vec![
            ("retention_ms", RETENTION_MS.to_string()),
            ("max_record_bytes", RECORD_BYTES_MAX.to_string()),
        ],
    };
    node.require_topics(&[topic]).await?;
    let records = batch.iter().map(|one| one.record.clone()).collect();
    let appended = node.append_own((&name, PartitionIndex::new(0)), records);
    appended.await.map(drop)
}
