//! The proposals of a leader that have no outcome yet. The appender checks producers against the applied state plus
//! these proposals.

use std::sync::Arc;

use flotilla_state::partition::{PartitionState, PendingBatches};
use flotilla_types::RaftGroupId;
use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};

use super::AppendError;
use super::chain::AppendChain;
use super::ticket::Appended;
use crate::group::ProposeError;
use crate::machine::PartitionCell;
use crate::opaque::Opaque;

/// The proposals without an outcome.
#[derive(Default)]
pub(crate) struct Ledger {
    pub(crate) entries: Mutex<LedgerEntries>,
    emptied: Notify,
}

#[derive(Default)]
pub(crate) struct LedgerEntries {
    pub(crate) pending: PendingBatches,
    pub(crate) unsettled: usize,
    /// A proposal was not appended as expected. The proposals after it have wrong offsets.
    pub(crate) broken: bool,
}

/// A proposal that is recorded in the ledger. It is settled exactly once: by its outcome, or as a proposal with an
/// unknown outcome if openraft or a caller drops it.
pub(crate) struct PendingProposal {
    pub(crate) ledger: Arc<Ledger>,
    pub(crate) cell: Opaque<PartitionCell>,
    pub(crate) group: RaftGroupId,
    pub(crate) chain: Option<AppendChain>,
    pub(crate) sender: Option<oneshot::Sender<Result<Appended, AppendError>>>,
}

impl PendingProposal {
    pub(crate) fn settle(mut self, outcome: Result<Appended, AppendError>) {
        self.complete(outcome);
    }

    fn complete(&mut self, outcome: Result<Appended, AppendError>) {
        if let Some(sender) = self.sender.take() {
            // This comes first, because the appender continues as soon as the ledger is empty.
            if let (Err(_), Some(chain)) = (&outcome, &self.chain) {
                chain.mark_broken();
            }
            self.ledger.settle(outcome.is_ok(), &self.cell);
            // The caller may have given up. The batch is then stored without a response.
            let _ = sender.send(outcome);
        }
    }
}

impl Drop for PendingProposal {
    fn drop(&mut self) {
        let group = self.group;
        self.complete(Err(ProposeError::ResultUnknown { group }.into()));
    }
}

impl Ledger {
    fn settle(&self, fitted: bool, cell: &PartitionCell) {
        let applied_end = cell.with_state(PartitionState::next_offset);
        let mut entries = self.entries.lock();
        entries.unsettled -= 1;
        entries.broken |= !fitted;
        entries.pending.settle(applied_end);
        if entries.unsettled == 0 {
            self.emptied.notify_waiters();
        }
    }

    pub(crate) async fn wait_empty(&self) {
        loop {
            let emptied = self.emptied.notified();
            if self.entries.lock().unsettled == 0 {
                return;
            }
            emptied.await;
        }
    }
}
