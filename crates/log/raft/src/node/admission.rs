//! Takes a node back whose data directory is empty or outdated.
//!
//! Such a node may have voted and acknowledged entries in its earlier life. So it returns to every group the way a
//! [damaged replica](super::rebuild) does: a majority of the other replicas removes it, and adds it again as a learner.
//!
//! ```text
//!   leave the metadata group ─► receive the metadata ─► register in place of the lost directory ─► rebuild each group
//! ```
//!
//! Invariant: until a group has committed a membership without this node, the node neither votes nor acknowledges in
//! it, and deletes none of its data.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use flotilla_types::{Defect, FoundingId, Incarnation, Lineage, NodeId, RaftGroupId};
use futures::future::{BoxFuture, join_all};
use tokio::time::{Instant, sleep};

use super::rebuild::Stage;
use super::replacement::Replacement;
use super::{OpenGroupError, RaftNode, recovered};
use crate::blocking::blocking;
use crate::group::RemovalProgress;
use crate::log_store::{completion, wait};
use crate::peer::{FrameKind, Standing};
use crate::replica::Metadata;
use crate::rows::REPLACEMENT;
use crate::type_config::RaftLogId;

/// Delay between two requests to the leader of the metadata group.
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// Timeout for the response of a leader.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);
/// Interval between log messages while no leader responds.
const REMINDER_INTERVAL: Duration = Duration::from_secs(10);

impl RaftNode {
    /// Waits until the node has formed a cluster or met one. Returns false if a cluster must admit the node first.
    pub async fn is_admitted(&self) -> bool {
        let affiliation = &self.credentials.affiliation;
        affiliation.wait_decided().await;
        affiliation.standing() == Standing::Member
    }

    /// Lets the metadata replica take part, because the cluster with this founding ID has accepted the registration.
    pub fn admit(&self, founding: Option<FoundingId>) {
        self.bind(founding);
        self.credentials.affiliation.set_standing(Standing::Member);
    }

    /// Whether the data directory replaces an earlier one of this node, and the cluster has not registered it yet.
    pub fn is_replacing(&self) -> bool {
        let replacement = *self.replacement.lock();
        replacement.is_some_and(|replacement| replacement.first_new_group.is_none())
            || Defect::EmptyDiskVotes.is_planted()
    }

    /// Returns to the metadata group with an empty replica, although the cluster knows an earlier data directory of
    /// this node. Waits for a majority of the other nodes.
    pub fn rejoin<'a>(&'a self, metadata: &'a Metadata) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(async move {
            tracing::warn!(
                "the cluster knows this node, but its data directory is empty: rebuilding it from the other nodes"
            );
            let excluded_by = self.leave_metadata(&[]).await;
            self.store_replacement_of_metadata(excluded_by).await?;
            metadata.group().exclusion.begin(excluded_by);
            self.credentials.affiliation.set_standing(Standing::Member);
            Ok(())
        })
    }

    /// Takes the place of the data directory with the start `registered`, so that the cluster accepts the next
    /// registration.
    pub async fn replace_start(&self, registered: Incarnation) -> io::Result<()> {
        self.store_lineage(self.lineage().replacing(registered))
            .await
    }

    /// Records that the cluster has registered this start, which `metadata` has applied. From now on, the data directory
    /// names its cluster, and an older copy of it can be detected. No other group may be opened before.
    pub fn note_registered<'a>(&'a self, metadata: &'a Metadata) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(async move {
            let state = metadata.watch().borrow().clone();
            self.bind(state.founding());
            metadata.cell().persist().await?;
            if self.is_replacing() {
                let groups = state.placements().map(|placed| placed.raft_group.get());
                let last = groups.max().unwrap_or_else(|| RaftGroupId::METADATA.get());
                self.store_replacement(Some(RaftGroupId::new(last.saturating_add(1))))
                    .await?;
            }
            self.store_lineage(self.lineage().registered()).await?;
            self.credentials.affiliation.note_registered();
            self.has_registered.store(true, Ordering::Relaxed);
            Ok(())
        })
    }

    /// Gives up a data directory that is an old copy. It must be called before [`Self::open_metadata`], and waits until
    /// a majority of the other nodes continues without this one. The replicas of the other groups are kept until their
    /// own majorities do so. `configured` and `seeds` are the peer addresses in the settings.
    pub fn give_up_outdated<'a>(
        self: &'a Arc<Self>,
        configured: &'a [(NodeId, String)],
        seeds: &'a [String],
    ) -> BoxFuture<'a, Result<(), OpenGroupError>> {
        Box::pin(async move {
            let id = RaftGroupId::METADATA;
            if Defect::OldCopyTrusted.is_planted() {
                return Ok(());
            }
            if self.is_empty(id) && self.stored_groups().is_empty() {
                // The start during which the copy was taken may have registered and acknowledged entries later. Without
                // that start, the cluster treats the copy like an empty disk.
                let lineage = self.lineage().forgotten();
                return recovered(id, Ok(self.store_lineage(lineage).await));
            }
            let (cell, _) = self.recall_cluster().await?;
            self.credentials.affiliation.await_admission();
            self.connect_known_peers(&cell).await?;
            drop(cell);
            for (peer, address) in configured {
                self.set_peer(*peer, address, None);
            }
            let excluded_by = self.leave_metadata(seeds).await;
            recovered(id, Ok(self.empty_metadata(excluded_by).await))
        })
    }

    /// Whether an earlier data directory may have had a replica of this group, which has not removed it yet.
    pub(super) async fn has_lost_replica(&self, id: RaftGroupId) -> Result<bool, OpenGroupError> {
        let replacement = *self.replacement.lock();
        Ok(
            replacement.is_some_and(|replacement| replacement.concerns(id))
                && !Defect::EmptyDiskVotes.is_planted()
                && self.is_empty(id)
                && self.stored_exclusion(id).await?.is_none(),
        )
    }

    /// Waits until the metadata group has committed a membership without this node, and returns its log ID.
    async fn leave_metadata(&self, seeds: &[String]) -> RaftLogId {
        let mut reminded_at = Instant::now();
        loop {
            join_all(seeds.iter().map(|address| self.introduce(address))).await;
            for link in self.links.all() {
                let id = RaftGroupId::METADATA;
                let asked = link.request_membership_change(
                    FrameKind::Expel,
                    id,
                    self.extend(RESPONSE_TIMEOUT),
                );
                if let Ok(RemovalProgress::Settled(excluded_by)) = asked.await {
                    self.bind(link.control.greeting().and_then(|hello| hello.founding));
                    return excluded_by;
                }
            }
            if reminded_at.elapsed() >= REMINDER_INTERVAL {
                reminded_at = Instant::now();
                tracing::warn!(
                    "waiting for a majority of the cluster that has its data, without this node. Start the other \
                     nodes. If their data is lost or outdated too, see \"Lost majority\" in the runbooks"
                );
            }
            sleep(RETRY_DELAY).await;
        }
    }

    async fn empty_metadata(&self, excluded_by: RaftLogId) -> io::Result<()> {
        let (done, durable) = completion();
        self.storage.reset_group(RaftGroupId::METADATA, done);
        wait(durable).await?;
        // The reset has also deleted the rows about other groups and nodes.
        self.store_addresses_again();
        let groups = self.stored_groups().into_iter();
        let outdated = groups.map(|id| self.store_stage(id, Some(Stage::Outdated)));
        let stored = join_all(outdated).await;
        stored.into_iter().collect::<io::Result<()>>()?;
        self.store_replacement_of_metadata(excluded_by).await
    }

    async fn store_replacement_of_metadata(&self, excluded_by: RaftLogId) -> io::Result<()> {
        self.store_exclusion(RaftGroupId::METADATA, excluded_by)
            .await?;
        self.store_replacement(None).await
    }

    async fn store_replacement(&self, first_new_group: Option<RaftGroupId>) -> io::Result<()> {
        let replacement = Replacement {
            founding: self.founding(),
            first_new_group,
        };
        self.store_durably(REPLACEMENT.to_vec(), Some(replacement.encode()))
            .await?;
        *self.replacement.lock() = Some(replacement);
        Ok(())
    }

    async fn store_lineage(&self, lineage: Lineage) -> io::Result<()> {
        let (storage, stored) = (self.storage.clone(), lineage.clone());
        let storing = blocking(move || storage.store_lineage(stored));
        storing.await?.map_err(io::Error::other)?;
        self.credentials.set_lineage(lineage);
        Ok(())
    }
}
