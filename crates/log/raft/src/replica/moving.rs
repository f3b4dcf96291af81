//! Moves the replicas of a group to other nodes, one step at a time. The leader of the group runs these steps.
//!
//! ```text
//!   new replicas: learners ─► caught up ─► voters, by joint consensus ─► old replicas are removed
//! ```
//!
//! Each step is computed from the committed membership. It therefore does not matter which node made the previous
//! step, whether that step was completed, or whether the target has changed since then.
//!
//! Invariant: the voters change only when each new voter has almost all entries. The group therefore never depends
//! on a replica without data. It shrinks only when that also holds for a majority of the voters that remain.
//! A leader that must leave transfers its leadership first.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use flotilla_types::NodeId;
use futures::future::BoxFuture;
use openraft::ChangeMembers;

use super::Replica;
use super::coordinator::Coordinator;
use super::metadata::Metadata;
use crate::partition::Partition;
use crate::type_config::StoredMembership;

/// Timeout for a leadership transfer.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(2);

/// A new replica that has not responded for this long may be down. It constantly receives requests, because a group
/// with a new replica never becomes idle.
pub(crate) const SILENCE_MAX: Duration = Duration::from_secs(1);

/// Progress of a move.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MoveStep {
    /// The replicas are on the target nodes, and this is committed.
    Done,
    /// The move is in progress.
    Moving {
        /// Number of entries that the slowest of the new voters still lacks. `None` if one of them does not
        /// respond.
        entries_behind: Option<u64>,
    },
    /// This node does not lead the group, or a majority has not confirmed it.
    NotLeader,
}

impl MoveStep {
    /// Only the membership change itself is still in progress.
    const CHANGED: Self = Self::Moving {
        entries_behind: Some(0),
    };
}

/// The target nodes of the replicas of a group.
struct Wanted<'a> {
    /// The first one is the preferred leader.
    voters: &'a [NodeId],
    /// They receive all entries, but do not vote.
    learners: &'a [NodeId],
}

impl<'a> Wanted<'a> {
    const fn only(voters: &'a [NodeId]) -> Self {
        Self {
            voters,
            learners: &[],
        }
    }

    fn voter_ids(&self) -> BTreeSet<u64> {
        self.voters.iter().map(|node| node.get()).collect()
    }

    fn contains(&self, id: u64) -> bool {
        let mut all = self.voters.iter().chain(self.learners);
        all.any(|node| node.get() == id)
    }

    fn is_met(&self, membership: &StoredMembership) -> bool {
        let configs = membership.get_joint_config();
        configs.len() == 1
            && configs[0] == self.voter_ids()
            && self.others(membership).is_empty()
            && self.missing(membership, |_| false).is_empty()
    }

    /// Learners that are not part of the target.
    fn others(&self, membership: &StoredMembership) -> BTreeSet<u64> {
        let learners = membership.membership().non_write_voter_ids();
        learners.filter(|id| !self.contains(*id)).collect()
    }

    fn missing(
        &self,
        membership: &StoredMembership,
        leaves: impl Fn(NodeId) -> bool,
    ) -> BTreeMap<u64, ()> {
        let all = self.voters.iter().chain(self.learners);
        all.filter(|node| membership.get_node(&node.get()).is_none() && !leaves(**node))
            .map(|node| (node.get(), ()))
            .collect()
    }
}

impl Partition {
    /// Makes the next step towards the target, if this node leads. The first replica is the preferred leader.
    pub async fn move_replicas(&self, target: &[NodeId]) -> MoveStep {
        Replica::Partition(self.clone())
            .take_step(&Wanted::only(target))
            .await
    }

    /// Whether the group has exactly these replicas, as far as this node knows.
    pub fn has_replicas(&self, replicas: &[NodeId]) -> bool {
        Wanted::only(replicas).is_met(&self.group().effective_membership())
    }

    /// The other voters that have almost all entries and are not being rebuilt, if this node leads. The followers of an idle
    /// group receive no requests, so the caller checks that their nodes respond.
    pub fn current_followers(&self) -> Vec<NodeId> {
        let group = self.group();
        let responds = |node| group.is_quiet() || group.has_responded(node, SILENCE_MAX);
        let progress = group.progress().into_iter();
        let voters = progress.filter(|known| known.is_voter && known.has_caught_up());
        voters
            .map(|known| known.node)
            .filter(|node| *node != group.node && !group.leaving.contains(*node) && responds(*node))
            .collect()
    }
}

impl Coordinator {
    /// See [`Partition::move_replicas`].
    pub async fn move_replicas(&self, target: &[NodeId]) -> MoveStep {
        Replica::Coordinator(self.clone())
            .take_step(&Wanted::only(target))
            .await
    }

    /// See [`Partition::has_replicas`].
    pub fn has_replicas(&self, replicas: &[NodeId]) -> bool {
        Wanted::only(replicas).is_met(&self.group().effective_membership())
    }
}

impl Metadata {
    /// Like [`Partition::move_replicas`]. The learners follow the metadata, but do not vote.
    pub async fn move_replicas(&self, voters: &[NodeId], learners: &[NodeId]) -> MoveStep {
        let wanted = Wanted { voters, learners };
        Replica::Metadata(self.clone()).take_step(&wanted).await
    }

    /// See [`Partition::has_replicas`].
    pub fn has_replicas(&self, voters: &[NodeId], learners: &[NodeId]) -> bool {
        Wanted { voters, learners }.is_met(&self.group().effective_membership())
    }
}

impl Replica {
    fn take_step<'a>(&'a self, wanted: &'a Wanted<'a>) -> BoxFuture<'a, MoveStep> {
        Box::pin(async move {
            let Some(committed) = self.confirmed_membership().await else {
                return MoveStep::NotLeader;
            };
            if wanted.is_met(&committed) {
                return MoveStep::Done;
            }
            if self.group().effective_membership().log_id() != committed.log_id() {
                // Only one membership change at a time.
                return MoveStep::CHANGED;
            }
            let leaves = |node| self.group().leaving.contains(node);
            let missing = wanted.missing(&committed, leaves);
            let others = wanted.others(&committed);
            if !missing.is_empty() || !others.is_empty() {
                let changes = vec![
                    ChangeMembers::RemoveNodes(others),
                    ChangeMembers::AddNodes(missing),
                ];
                self.change_membership(ChangeMembers::Batch(changes)).await;
                return MoveStep::CHANGED;
            }
            self.change_voters(wanted, &committed).await
        })
    }

    async fn change_voters(&self, wanted: &Wanted<'_>, committed: &StoredMembership) -> MoveStep {
        let target = wanted.voter_ids();
        let configs = committed.get_joint_config();
        let is_joint = configs.len() > 1;
        let lasting = configs.last().cloned().unwrap_or_default();
        if !is_joint && lasting == target {
            // The only missing replicas are those that have just asked to leave.
            return MoveStep::CHANGED;
        }
        if !is_joint {
            let mut new = wanted
                .voters
                .iter()
                .filter(|node| !lasting.contains(&node.get()));
            let entries_behind = self.entries_behind(new.clone().copied());
            if entries_behind.is_none() || !new.all(|node| self.group().has_caught_up(*node)) {
                return MoveStep::Moving { entries_behind };
            }
        }
        if !is_joint && target.len() < lasting.len() {
            // Without a learner, the group may be idle, and its followers are then not heard.
            self.group().wake_for_proposal().await;
            if !self.has_current_majority(wanted.voters) {
                let entries_behind = None;
                return MoveStep::Moving { entries_behind };
            }
        }
        // The leader must be one of the voters after the change.
        let successors = if is_joint { &lasting } else { &target };
        if !successors.contains(&self.group().node.get()) {
            let voters: BTreeSet<u64> = committed.voter_ids().collect();
            let successor = self.successor(wanted.voters, &(successors & &voters));
            let prefers_new = wanted
                .voters
                .first()
                .is_some_and(|first| !voters.contains(&first.get()));
            let has_new = !is_joint && !target.is_subset(&voters);
            if has_new && (prefers_new || successor.is_none()) {
                let all = voters.union(&target).copied().collect();
                self.change_membership(ChangeMembers::ReplaceAllVoters(all))
                    .await;
            } else if let Some(successor) = successor {
                self.transfer_leadership(successor).await;
            }
            return MoveStep::CHANGED;
        }
        let change = match is_joint {
            // An earlier leader began this change and did not complete it.
            true => ChangeMembers::AddVoterIds(BTreeSet::new()),
            false => ChangeMembers::ReplaceAllVoters(target),
        };
        self.change_membership(change).await;
        MoveStep::CHANGED
    }

    /// The number of entries that the slowest of these replicas lacks, or `None` if one of them does not respond.
    /// If a replica that is down became a voter, the group might be unable to commit.
    fn entries_behind(&self, mut replicas: impl Iterator<Item = NodeId>) -> Option<u64> {
        let progress = self.group().progress();
        replicas.try_fold(0, |most, replica| {
            if !self.group().has_responded(replica, SILENCE_MAX) {
                return None;
            }
            let known = progress.iter().find(|known| known.node == replica)?;
            Some(most.max(known.entries_behind?))
        })
    }

    /// Whether these voters could commit at once.
    fn has_current_majority(&self, voters: &[NodeId]) -> bool {
        let group = self.group();
        let current = voters.iter().filter(|node| {
            **node == group.node
                || (group.has_caught_up(**node) && group.has_responded(**node, SILENCE_MAX))
        });
        2 * current.count() > voters.len()
    }

    /// The voter that can take over the leadership immediately, if there is one.
    fn successor(&self, preferred: &[NodeId], voters: &BTreeSet<u64>) -> Option<NodeId> {
        let group = self.group();
        let others = voters.iter().map(|id| NodeId::new(*id));
        let mut candidates = preferred.iter().copied().chain(others);
        candidates.find(|node| {
            voters.contains(&node.get())
                && group.has_caught_up(*node)
                && group.has_responded(*node, SILENCE_MAX)
        })
    }

    async fn transfer_leadership(&self, successor: NodeId) {
        let group = self.group();
        if !group.transfer_leader(successor, HANDOVER_TIMEOUT).await {
            tracing::debug!(group = %group.id, %successor, "the leadership transfer did not complete; retrying");
        }
    }
}
