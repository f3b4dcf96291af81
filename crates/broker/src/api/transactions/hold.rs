//! Holds verdicts back for a moment, so that a backup finds each transaction open or ended in all its participants.
//!
//! Nothing depends on the hold for its correctness: the backup counts the verdicts before and after it has looked.

use std::sync::Arc;

use flotilla_raft::Coordinator;
use flotilla_state::groups::transactions::TransactionPhase;
use flotilla_state::transaction::Verdict;
use parking_lot::Mutex;
use tokio::sync::{RwLock, RwLockReadGuard};
use tokio::time::{Instant, sleep_until, timeout_at};
use tokio_util::task::AbortOnDropHandle;

use super::TransactionService;
use super::markers::send_markers;

#[derive(Default)]
pub(crate) struct VerdictHold {
    verdicts: Arc<RwLock<()>>,
    /// The task that has the lock.
    holder: Mutex<Option<AbortOnDropHandle<()>>>,
}

impl VerdictHold {
    /// Keep it until the verdict is applied.
    pub(super) async fn permit(&self) -> RwLockReadGuard<'_, ()> {
        self.verdicts.read().await
    }

    /// Waits for the verdicts in progress. The hold ends at `deadline`, unless it is released before.
    pub(crate) async fn begin(&self, deadline: Instant) {
        if let Ok(lock) = timeout_at(deadline, Arc::clone(&self.verdicts).write_owned()).await {
            let holding = async move {
                sleep_until(deadline).await;
                drop(lock);
            };
            *self.holder.lock() = Some(AbortOnDropHandle::new(tokio::spawn(holding)));
        }
    }

    pub(crate) fn release(&self) {
        self.holder.lock().take();
    }
}

/// The number of verdicts so far, once all participants have the commits among them. `None` if this node stops leading.
pub(crate) async fn settled_verdict_count(
    service: &TransactionService,
    coordinator: &Coordinator,
) -> Option<u64> {
    let (count, committing) = coordinator.look(|state| {
        let unfinished = state.transactions().unfinished();
        let committing = unfinished
            .filter(|(_, known)| matches!(known.phase, TransactionPhase::Ending(_, marker) if marker.verdict == Verdict::Commit));
        (state.transactions().verdict_count(), committing.map(|(id, _)| id.clone()).collect::<Vec<_>>())
    });
    for id in committing {
        if let Some((_, mut delivery)) = send_markers(service, coordinator, &id) {
            delivery.wait_for(|is_marked| *is_marked).await.ok()?;
        }
    }
    Some(count)
}
