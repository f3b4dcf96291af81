//! Deletes replicas that are no longer needed on this node, after the group has committed a membership without
//! them.
//!
//! Unlike a removed group, a group whose replica was deleted may later return to this node with a new replica. The
//! vote therefore stays stored, because a replica votes once per term.
//!
//! The progress of a deletion is not stored. A replica that was stopped and not yet emptied is complete. After a
//! restart it is deleted, or used again if the placement has changed back.

use std::time::Duration;

use flotilla_types::{NodeId, RaftGroupId};
use futures::future::BoxFuture;

use super::RaftNode;
use crate::group::RemovalProgress;
use crate::peer::FrameKind;
use crate::type_config::RaftLogId;

/// Timeout for the response of a leader. It is short because other replicas wait for their turn.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);

impl RaftNode {
    /// Tries to delete the replica of a group on this node. The group has its replicas on `others`. Returns false
    /// if the caller must try again: the replica may still be needed, or there is no leader at the moment. Until
    /// then the replica may continue to serve.
    ///
    /// The group must not be opened during this call.
    pub fn drop_replica<'a>(
        &'a self,
        id: RaftGroupId,
        others: &'a [NodeId],
    ) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            let is_unused = !self.has_opened(id) && !self.is_parked(id);
            if self.storage.is_removed(id) || (is_unused && self.is_empty(id)) {
                return true;
            }
            // A running replica votes and acknowledges. It is therefore kept until the other replicas have
            // committed a membership without it.
            let runs = self.has_opened(id) && !self.is_parked(id);
            if runs && self.excluded_by(id, others).await.is_none() {
                return false;
            }
            let _turn = self.emptying.lock().await;
            // This ends a rebuild that is in progress.
            self.parked.set(id, None);
            self.withdraw(id).await;
            let Some(excluded_by) = self.excluded_by(id, others).await else {
                return false;
            };
            let emptied = async {
                self.empty(id, excluded_by).await?;
                self.store_stage(id, None).await
            };
            match emptied.await {
                Ok(()) => {
                    tracing::info!(group = %id, "deleted a replica that has moved to another node");
                    true
                }
                Err(error) => {
                    tracing::warn!(group = %id, %error, "cannot delete a replica that has moved; trying again");
                    false
                }
            }
        })
    }

    /// The log ID of the committed membership, if this node is not part of it.
    async fn excluded_by(&self, id: RaftGroupId, others: &[NodeId]) -> Option<RaftLogId> {
        match self
            .ask_others(id, others, FrameKind::Expel, self.extend(RESPONSE_TIMEOUT))
            .await
        {
            Some(RemovalProgress::Settled(membership)) => Some(membership),
            _ => None,
        }
    }

    /// Whether the log of a group has no entries. A log whose entries cannot be read is not empty.
    pub(super) fn is_empty(&self, id: RaftGroupId) -> bool {
        self.storage.group(id).is_ok_and(|log| {
            let bounds = log.bounds();
            bounds.last.is_none() && bounds.last_purged.is_none()
        })
    }
}
