//! Removes a replica from the voters of its group at its own request. If the replica is only to be rebuilt, adds it
//! again when it has caught up. These are the steps of the leader.
//!
//! Invariant: a replica deletes its data only after a leader, confirmed by a majority, has reported that the
//! committed membership does not contain this replica. This is safe for the following reasons:
//!
//! - A majority of the remaining voters has this membership in its log, and therefore every entry that was ever
//!   committed. No majority of the previous membership is possible without one of these voters. So neither the
//!   entries nor the votes that the replica loses are needed.
//! - A majority of an even earlier membership might include the replica itself when it is back. Its
//!   [`Exclusion`](crate::group::Exclusion) prevents this.
//! - The replica has stopped before its last request. It therefore acknowledges nothing afterwards that could count
//!   for a later membership.

use std::collections::BTreeSet;

use flotilla_types::NodeId;
use openraft::ChangeMembers;

use super::Replica;
use crate::group::RemovalProgress;
use crate::limits::VOTERS_MIN;
use crate::type_config::StoredMembership;

impl Replica {
    /// Removes a replica from the membership.
    pub(crate) async fn remove_voter(&self, replica: NodeId) -> RemovalProgress {
        let Some(membership) = self.confirmed_membership().await else {
            return RemovalProgress::NotLeader;
        };
        self.group().leaving.note(replica);
        let id = replica.get();
        let voters: BTreeSet<u64> = membership.voter_ids().collect();
        let change = if voters.contains(&id) {
            if voters.len() < VOTERS_MIN {
                return RemovalProgress::Needed;
            }
            ChangeMembers::RemoveVoters(BTreeSet::from([id]))
        } else if membership.get_node(&id).is_some() {
            ChangeMembers::RemoveNodes(BTreeSet::from([id]))
        } else {
            return RemovalProgress::settled(&membership);
        };
        self.change_membership(change).await;
        RemovalProgress::Moving
    }

    /// Adds a replica again: first as a learner, then as a voter when it has almost all entries.
    pub(crate) async fn readmit(&self, replica: NodeId) -> RemovalProgress {
        let Some(membership) = self.confirmed_membership().await else {
            return RemovalProgress::NotLeader;
        };
        let id = replica.get();
        if membership
            .get_joint_config()
            .iter()
            .all(|config| config.contains(&id))
        {
            return RemovalProgress::settled(&membership);
        }
        if membership.get_node(&id).is_none() {
            self.change_membership(ChangeMembers::AddNodes([(id, ())].into()))
                .await;
            return RemovalProgress::Moving;
        }
        if self.group().has_caught_up(replica) {
            self.change_membership(ChangeMembers::AddVoterIds(BTreeSet::from([id])))
                .await;
        }
        RemovalProgress::Moving
    }

    /// The committed membership, if a majority confirms that this node leads.
    pub(crate) async fn confirmed_membership(&self) -> Option<StoredMembership> {
        self.group().confirm_leading().await.ok()?;
        Some(self.applied_membership())
    }

    /// Changes the membership. If this fails, the caller tries again later.
    pub(crate) async fn change_membership(&self, change: ChangeMembers<u64, ()>) {
        let group = self.group().id;
        self.group().wake_for_proposal().await;
        match self
            .group()
            .raft
            .change_membership(change.clone(), false)
            .await
        {
            Ok(_) => tracing::info!(%group, ?change, "changed the membership of a raft group"),
            Err(error) => {
                tracing::debug!(%group, ?change, %error, "cannot change the membership of a raft group yet")
            }
        }
    }
}
