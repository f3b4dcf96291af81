//! Lets share consumers finish their batches before the node stops.
//!
//! Kafka's clients send an acknowledgement only through the connection that has brought the record, and only while they take that
//! node for its leader. So this comes before the node hands over its partitions.

use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::share::{SessionSlot, ShareSession};

const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The share sessions of a node. Clones share them.
#[derive(Clone, Default)]
pub struct ShareDrain {
    /// Cancelled when the sessions must lease no further records.
    pub(crate) begun: CancellationToken,
    slots: Arc<Mutex<Vec<Weak<SessionSlot>>>>,
}

impl ShareDrain {
    /// Stops leasing, and returns when all records are acknowledged or their leases have expired, or after `limit`.
    pub async fn run(&self, limit: Duration) {
        self.begun.cancel();
        let slots: Vec<_> = self.slots.lock().iter().filter_map(Weak::upgrade).collect();
        if slots.is_empty() {
            return;
        }
        tracing::info!(
            sessions = slots.len(),
            "waiting for the acknowledgements of share consumers"
        );
        let draining = async {
            for slot in slots {
                while slot
                    .lock()
                    .await
                    .as_ref()
                    .and_then(ShareSession::busy_since)
                    .is_some()
                {
                    sleep(POLL_INTERVAL).await;
                }
            }
        };
        if timeout(limit, draining).await.is_err() {
            tracing::warn!(
                "share consumers still hold records, which will be delivered again: raise kafka.share_drain_limit_ms"
            );
        }
    }

    pub(crate) fn register(&self, slot: &Arc<SessionSlot>) {
        let slot = Arc::downgrade(slot);
        let mut slots = self.slots.lock();
        slots.retain(|other| other.strong_count() > 0 && !other.ptr_eq(&slot));
        slots.push(slot);
    }
}
