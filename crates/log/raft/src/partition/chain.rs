//! Keeps the batches of one sender in order when a proposal fails.
//!
//! Raft refuses a proposal only after the appender has accepted it, for example because the lease of the leader has
//! expired. By then the sender has submitted further batches. Those that were already proposed have wrong offsets, and
//! `apply` ignores them. The chain stops the others, which would get the offsets of the refused batch.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use flotilla_types::Defect;

/// Batches that are submitted one after the other, without waiting for their outcomes. After one of them has failed, no
/// later one is appended. The sender then waits for all outcomes and starts a new chain. Clones refer to the same chain.
#[derive(Clone, Debug, Default)]
pub struct AppendChain {
    is_broken: Arc<AtomicBool>,
}

impl AppendChain {
    pub(super) fn mark_broken(&self) {
        self.is_broken.store(true, Ordering::SeqCst);
    }

    pub(super) fn is_broken(&self) -> bool {
        self.is_broken.load(Ordering::SeqCst) && !Defect::OvertakeRefused.is_planted()
    }
}
