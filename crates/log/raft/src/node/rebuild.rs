//! Parks replicas whose data is damaged, and rebuilds them from the other replicas.
//!
//! ```text
//!   damage ──► parked ──(the other replicas continue without it)──► emptied ──► rebuilding ──► serving
//!                 │                                                            learner, then voter
//!                 └── too few other replicas: it stays parked, and nothing is deleted
//! ```
//!
//! A partition with fewer than three voters is not parked while it can run: see [`crate::positions::damaged`].
//!
//! A parked replica neither votes nor acknowledges, because it may lack entries that it has acknowledged. The
//! current stage is stored, so that a restart continues from there. The vote is never deleted. A damaged replica of
//! the metadata group stops the node instead, because a node cannot serve without it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use flotilla_storage::Row;
use flotilla_types::{NodeId, RaftGroupId, invariant};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::peers::most_advanced;
use super::{Bootstrap, GroupKind, GroupSpec, OpenGroupError, RaftNode};
use crate::codec::{DecodeError, FORMAT, Reader};
use crate::group::RemovalProgress;
use crate::limits::VOTERS_MIN;
use crate::log_store::{completion, wait};
use crate::partition::Partition;
use crate::peer::FrameKind;
use crate::replica::Replica;
use crate::rows::{exclusion_key, parked_key};
use crate::type_config::RaftLogId;

/// Interval between two attempts at the next step.
const STEP_RETRY_DELAY: Duration = Duration::from_millis(250);
/// The same interval after a problem was logged, for example if there are too few other replicas. Then an operator
/// must act first.
const STUCK_RETRY_DELAY: Duration = Duration::from_secs(5);
/// If no leader has responded for this long, an error is logged.
const NO_LEADER_TIMEOUT: Duration = Duration::from_secs(60);
/// Timeout for the response of a leader.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for a leadership transfer.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(1);

/// The stage of a damaged replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    /// The damaged data still exists and must not be used.
    Parked,
    /// The replica is empty, or is receiving its data.
    Rebuilding,
    /// The replica is not damaged, but was created after its group. It never initializes the group.
    Newcomer,
    /// The replica was on a lost disk, or comes from an old copy. It is parked, and it never serves as it is.
    Outdated,
}

/// The damaged replicas of a node.
#[derive(Default)]
pub(super) struct Parked {
    stages: Mutex<BTreeMap<RaftGroupId, Stage>>,
    /// The parked replicas of all nodes, as they were reported a moment ago.
    pub(super) in_cluster: Mutex<BTreeSet<(RaftGroupId, NodeId)>>,
}

impl Parked {
    pub(super) fn contains(&self, id: RaftGroupId) -> bool {
        self.stages.lock().contains_key(&id)
    }

    pub(super) fn ids(&self) -> Vec<RaftGroupId> {
        self.stages.lock().keys().copied().collect()
    }

    fn stage(&self, id: RaftGroupId) -> Option<Stage> {
        self.stages.lock().get(&id).copied()
    }

    /// Marks a replica as complete, unless it was found damaged again in the meantime. Returns whether it is
    /// complete.
    fn finish(&self, id: RaftGroupId) -> bool {
        let mut stages = self.stages.lock();
        let is_whole = stages.get(&id) != Some(&Stage::Parked);
        if is_whole {
            stages.remove(&id);
        }
        publish_count(&stages);
        is_whole
    }

    /// Sets the stage and returns the previous one.
    pub(super) fn set(&self, id: RaftGroupId, stage: Option<Stage>) -> Option<Stage> {
        let mut stages = self.stages.lock();
        let before = match stage {
            Some(stage) => stages.insert(id, stage),
            None => stages.remove(&id),
        };
        publish_count(&stages);
        before
    }
}

fn publish_count(stages: &BTreeMap<RaftGroupId, Stage>) {
    metrics::gauge!("flotilla_raft_parked_replicas").set(stages.len() as f64);
}

impl RaftNode {
    /// Parks replicas when storage reports that they are damaged.
    pub(super) fn watch_damage(self: &Arc<Self>) {
        let damage = self.damage.clone();
        self.storage.on_damage(Box::new(move |group, error| {
            // Storage has already logged the damage. The next steps are logged where they happen.
            tracing::debug!(%group, error = %error.chain(), "a replica is damaged");
            damage.notify_one();
        }));
        let weak = Arc::downgrade(self);
        let damage = self.damage.clone();
        self.spawn(async move {
            loop {
                damage.notified().await;
                let Some(node) = weak.upgrade() else { return };
                node.park_damaged().await;
            }
        });
    }

    async fn park_damaged(self: &Arc<Self>) {
        for id in self.storage.damaged_groups() {
            if id == RaftGroupId::METADATA {
                self.fail(
                    "this node's replica of the metadata group is damaged. Move the data directory \
                     away and start the node again: it is rebuilt from the other nodes"
                        .to_owned(),
                );
                return;
            }
            // Only one task at a time may empty a replica.
            let _turn = self.emptying.lock().await;
            let kind = match self.groups.get(id) {
                Some(Replica::Partition(partition)) if self.serves_with_damage(&partition) => {
                    continue;
                }
                Some(Replica::Partition(_)) => GroupKind::Partition,
                Some(Replica::Coordinator(_)) => GroupKind::Coordinator,
                // It is already parked, or will be when it is opened.
                Some(Replica::Metadata(_)) | None => continue,
            };
            if !self.storage.damaged_groups().contains(&id) {
                // It was emptied in the meantime.
                continue;
            }
            // From here on, no other task opens the replica.
            let before = self.parked.set(id, Some(Stage::Parked));
            let replicas = self.withdraw(id).await.unwrap_or_default();
            let spec = GroupSpec {
                id,
                kind,
                replicas,
                is_new_member: false,
            };
            self.park(spec, before).await;
        }
    }

    fn serves_with_damage(&self, partition: &Partition) -> bool {
        let group = partition.group();
        // A replica that was emptied may know only an old membership.
        let is_complete = !self.is_parked(group.id) && !group.exclusion.holds();
        is_complete && group.failure().is_none() && partition.cell().serves_with_damage()
    }

    /// Stops a replica and returns the voters of its group. From now on, other replicas lead.
    pub(super) async fn withdraw(&self, id: RaftGroupId) -> Option<Vec<NodeId>> {
        let replica = self.groups.get(id)?;
        let group = replica.group();
        // A replica that was added again may know only old memberships, so it asks all nodes.
        let voters = if group.exclusion.holds() {
            Vec::new()
        } else {
            let membership = replica.applied_membership();
            membership.voter_ids().map(NodeId::new).collect()
        };
        if group.leading_term().is_some()
            && let Some(successor) = most_advanced(group, &self.connected_peers())
        {
            group.transfer_leader(successor, HANDOVER_TIMEOUT).await;
        }
        self.groups.remove(id);
        // An error means that the group has already stopped.
        let _ = group.raft.shutdown().await;
        replica.close();
        Some(voters)
    }

    /// Stores that a replica is parked, so that it is not used after a restart either. Starts the rebuild, unless
    /// one has been in progress since the stage `before`.
    pub(super) async fn park(self: &Arc<Self>, spec: GroupSpec, before: Option<Stage>) {
        if let Err(error) = self.store_stage(spec.id, Some(Stage::Parked)).await {
            tracing::warn!(group = %spec.id, %error, "cannot store that a replica is parked");
        }
        if before.is_none() {
            self.begin_rebuild(spec);
        }
    }

    pub(super) fn resume_rebuild(self: &Arc<Self>, spec: GroupSpec, stage: Stage) {
        self.parked.set(spec.id, Some(stage));
        self.begin_rebuild(spec);
    }

    fn begin_rebuild(self: &Arc<Self>, spec: GroupSpec) {
        let group = spec.id;
        tracing::warn!(%group, "a replica is parked until it is rebuilt");
        let rebuild = rebuild(Arc::downgrade(self), spec);
        self.spawn(rebuild);
    }

    /// Tries the next step.
    async fn rebuild_step(self: &Arc<Self>, spec: &GroupSpec, stage: Stage) -> Progress {
        match stage {
            Stage::Newcomer => Progress::Finished,
            // Without this replica there is no majority, so there is no leader either.
            Stage::Parked | Stage::Outdated
                if spec.replicas.contains(&self.node) && spec.replicas.len() < VOTERS_MIN =>
            {
                Progress::Stuck
            }
            Stage::Parked | Stage::Outdated => {
                match self.ask_leader(spec, FrameKind::Expel).await {
                    Some(RemovalProgress::Settled(excluded_by)) => {
                        self.start_over(spec, excluded_by).await
                    }
                    Some(RemovalProgress::Needed) => Progress::Stuck,
                    Some(RemovalProgress::Moving) => Progress::Moves,
                    Some(RemovalProgress::NotLeader) | None => Progress::Waits,
                }
            }
            Stage::Rebuilding => match self.ask_for_readmission(spec).await {
                Some(RemovalProgress::Settled(_)) => match self.store_stage(spec.id, None).await {
                    Ok(()) => Progress::Finished,
                    Err(error) => Progress::Fails(error),
                },
                _ => Progress::Moves,
            },
        }
    }

    /// Deletes the damaged data and opens the replica again, without entries.
    async fn start_over(self: &Arc<Self>, spec: &GroupSpec, excluded_by: RaftLogId) -> Progress {
        let _turn = self.emptying.lock().await;
        if self.parked.stage(spec.id) != Some(Stage::Parked) {
            // The replica was deleted in the meantime.
            return Progress::Moves;
        }
        let emptied = async {
            // A lost replica has no stored stage, and is only recognized until its exclusion is stored.
            if !matches!(self.stored_stage(spec.id).await, Ok(Some(_))) {
                self.store_stage(spec.id, Some(Stage::Parked)).await?;
            }
            self.empty(spec.id, excluded_by).await?;
            self.store_stage(spec.id, Some(Stage::Rebuilding)).await
        };
        if let Err(error) = emptied.await {
            return Progress::Fails(error);
        }
        match self.open_replica(spec, Bootstrap::Forbidden).await {
            Ok(()) => {
                self.parked.set(spec.id, Some(Stage::Rebuilding));
            }
            Err(error) if self.storage.damaged_groups().contains(&spec.id) => {
                tracing::warn!(group = %spec.id, %error, "the data of a replica is damaged again after it was emptied");
            }
            // As at startup, the node must not continue as if the replica were new.
            Err(error) => self.fail(format!("an emptied replica cannot be opened: {error}")),
        }
        Progress::Moves
    }

    /// Deletes all data of a stopped group except its vote. `excluded_by` is the log ID of the membership with
    /// which the other replicas continue without this one.
    pub(super) async fn empty(
        &self,
        id: RaftGroupId,
        excluded_by: RaftLogId,
    ) -> std::io::Result<()> {
        invariant!(
            10,
            !self.has_opened(id),
            "the replica of group {id} is emptied while it can still vote and acknowledge"
        );
        self.store_exclusion(id, excluded_by).await?;
        let (done, durable) = completion();
        self.storage.reset_group(id, done);
        wait(durable).await
    }

    /// Asks the leader to add this replica again. As soon as the replica votes, it may be elected itself, and then
    /// there is no other leader to ask.
    async fn ask_for_readmission(&self, spec: &GroupSpec) -> Option<RemovalProgress> {
        if let Some(replica) = self.groups.get(spec.id)
            && replica.group().leading_term().is_some()
        {
            return Some(replica.readmit(self.node).await);
        }
        self.ask_leader(spec, FrameKind::Readmit).await
    }

    async fn ask_leader(&self, spec: &GroupSpec, kind: FrameKind) -> Option<RemovalProgress> {
        // A replica that was damaged before it was opened does not know the other replicas, and they may have moved
        // since.
        let mut replicas = spec.replicas.clone();
        let known = self.known_peers().into_iter();
        replicas.extend(known.filter(|peer| !spec.replicas.contains(peer)));
        self.ask_others(spec.id, &replicas, kind, self.extend(RESPONSE_TIMEOUT))
            .await
    }

    /// Asks the other replicas until one that leads responds.
    pub(super) async fn ask_others(
        &self,
        group: RaftGroupId,
        replicas: &[NodeId],
        kind: FrameKind,
        timeout: Duration,
    ) -> Option<RemovalProgress> {
        for other in replicas {
            // There is no connection to this node itself.
            let Some(link) = self.links.get(*other) else {
                continue;
            };
            match link.request_membership_change(kind, group, timeout).await {
                Ok(RemovalProgress::NotLeader) => {}
                Ok(removal) => return Some(removal),
                Err(error) => tracing::debug!(%group, %other, %error, "a node did not respond"),
            }
        }
        None
    }

    /// Ensures that an empty replica never initializes its group, even after a restart.
    pub(super) async fn store_newcomer(&self, id: RaftGroupId) -> Result<(), OpenGroupError> {
        if self.is_empty(id) {
            let stored = self.store_stage(id, Some(Stage::Newcomer)).await;
            return stored.map_err(|error| OpenGroupError::Recovery {
                group: id,
                reason: error.to_string(),
            });
        }
        Ok(())
    }

    /// The stage that an earlier process stored for a replica.
    pub(super) async fn stored_stage(
        &self,
        id: RaftGroupId,
    ) -> Result<Option<Stage>, OpenGroupError> {
        self.stored_value(id, parked_key(id), decode_stage).await
    }

    pub(super) async fn store_stage(
        &self,
        id: RaftGroupId,
        stage: Option<Stage>,
    ) -> std::io::Result<()> {
        self.store_durably(parked_key(id), stage.map(encode_stage))
            .await
    }

    /// Ends the rebuild of a removed group.
    pub(super) async fn forget_parked(&self, id: RaftGroupId) {
        self.parked.set(id, None);
        let stored = self.stored_stage(id).await;
        if !matches!(stored, Ok(None))
            && let Err(error) = self.store_stage(id, None).await
        {
            tracing::warn!(group = %id, %error, "cannot delete the stored stage of a removed replica");
        }
        let key = exclusion_key(id);
        self.note(Row::Delete { key });
    }
}

/// The result of a step.
enum Progress {
    Moves,
    /// No leader that is confirmed by a majority has responded.
    Waits,
    /// This node could not write to storage.
    Fails(std::io::Error),
    /// Only the other replicas could help, and there are too few.
    Stuck,
    Finished,
}

/// Runs until the replica serves again, is removed, or the node stops.
async fn rebuild(node: Weak<RaftNode>, spec: GroupSpec) {
    let group = spec.id;
    let mut told = false;
    let mut responded_at = Instant::now();
    loop {
        {
            let Some(node) = node.upgrade() else { return };
            let Some(stage) = node.parked.stage(group) else {
                return;
            };
            match node.rebuild_step(&spec, stage).await {
                Progress::Finished if node.parked.finish(group) => {
                    tracing::info!(%group, "a damaged replica was rebuilt and serves again");
                    return;
                }
                Progress::Finished => {
                    if let Err(error) = node.store_stage(group, Some(Stage::Parked)).await {
                        tracing::warn!(%group, %error, "cannot store that a replica is parked");
                    }
                }
                Progress::Moves => {
                    told = false;
                    responded_at = Instant::now();
                }
                Progress::Waits if !told && responded_at.elapsed() >= NO_LEADER_TIMEOUT => {
                    told = true;
                    tracing::error!(
                        %group,
                        "waiting to rebuild a damaged replica: no leader of its group responds. Check \
                         the other nodes. The rebuild continues when there is a leader"
                    );
                }
                Progress::Fails(error) if !told => {
                    told = true;
                    tracing::error!(
                        %group,
                        %error,
                        "cannot rebuild a damaged replica: writing to the disk of this node failed; retrying"
                    );
                }
                Progress::Stuck if !told => {
                    told = true;
                    // Damage may be repaired manually before the next start, so the next start tries the replica again.
                    if matches!(node.stored_stage(group).await, Ok(Some(Stage::Parked)))
                        && let Err(error) = node.store_stage(group, None).await
                    {
                        tracing::warn!(%group, %error, "cannot delete the stored stage of a parked replica");
                    }
                    tracing::error!(
                        %group,
                        replicas = spec.replicas.len(),
                        "a damaged replica cannot be rebuilt, because there are too few other replicas to \
                         continue without it. No data was deleted. See \"Damaged replicas\" in the runbooks"
                    );
                }
                Progress::Stuck | Progress::Waits | Progress::Fails(_) => {}
            }
        }
        tokio::time::sleep(if told {
            STUCK_RETRY_DELAY
        } else {
            STEP_RETRY_DELAY
        })
        .await;
    }
}

fn encode_stage(stage: Stage) -> Bytes {
    let number = match stage {
        Stage::Parked => 1,
        Stage::Rebuilding => 2,
        Stage::Newcomer => 3,
        Stage::Outdated => 4,
    };
    Bytes::copy_from_slice(&[FORMAT, number])
}

pub(crate) fn decode_stage(row: Bytes) -> Result<Stage, DecodeError> {
    let mut reader = Reader::new(row);
    reader.version()?;
    let stage = match reader.u8("the stage of a parked replica")? {
        1 => Stage::Parked,
        2 => Stage::Rebuilding,
        3 => Stage::Newcomer,
        4 => Stage::Outdated,
        value => {
            return Err(DecodeError::Unknown {
                what: "the stage of a parked replica",
                value: value.into(),
            });
        }
    };
    reader.finish("the stage of a parked replica")?;
    Ok(stage)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rebuild_stages_round_trip() {
        for stage in [
            Stage::Parked,
            Stage::Rebuilding,
            Stage::Newcomer,
            Stage::Outdated,
        ] {
            assert_eq!(decode_stage(encode_stage(stage)), Ok(stage));
        }
        assert!(decode_stage(Bytes::from_static(&[FORMAT, 9])).is_err());
        assert!(decode_stage(Bytes::from_static(&[FORMAT])).is_err());
    }
}
