//! Initializes new Raft groups.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use flotilla_storage::GroupLog;
use flotilla_types::{Defect, LeaderEpoch, NodeId};
use futures::future::BoxFuture;
use openraft::EntryPayload;
use openraft::entry::RaftEntry;
use openraft::errors::{InitializeError, NotAllowed, RaftError};
use openraft::metrics::WaitError;
use openraft::raft::AppendEntriesRequest;
use tokio::time::sleep;

use super::{GroupSpec, OpenGroupError, Opened, RaftNode, recovered};
use crate::codec::{decode_vote, encode_vote, to_stored};
use crate::group::{ELECTION_USUAL, Group};
use crate::log_store::{completion, wait};
use crate::peer::Standing;
use crate::type_config::{CommittedLeaderId, Entry, Membership, RaftLogId, TypeConfig, Vote};

/// Interval between two checks of the connected nodes.
const GREETING_POLL_INTERVAL: Duration = Duration::from_millis(10);

impl RaftNode {
    /// Ensures that a group gets its first entry, which contains its voters. The [first leader](Self::first_leader) appends it
    /// immediately. The other replicas append it only if they hear nothing from that one.
    pub(super) fn bootstrap_group(&self, group: Group, replicas: Vec<NodeId>) {
        let is_preferred = self.first_leader(&replicas) == Some(self.node);
        let timeout = Duration::from_millis(self.config.birth_patience_ms);
        if group.exclusion.holds() {
            return;
        }
        self.spawn(async move {
            let voters = replicas.iter().map(|id| id.get()).collect();
            begin(&group, &voters, is_preferred, timeout).await;
            leave_lost_term(&group, timeout).await;
        });
    }

    /// The preferred leader of a new group, or the next replica if its node is absent.
    fn first_leader(&self, replicas: &[NodeId]) -> Option<NodeId> {
        let absent = self.absent_peers();
        replicas.iter().copied().find(|node| !absent.contains(node))
    }

    /// Like [`Self::open_group`], for a new group whose leaders must have later epochs than this one.
    pub fn open_group_after(
        self: &Arc<Self>,
        spec: GroupSpec,
        epoch: LeaderEpoch,
    ) -> BoxFuture<'_, Result<Opened, OpenGroupError>> {
        Box::pin(async move {
            let id = spec.id;
            let is_preferred = self.first_leader(&spec.replicas) == Some(self.node);
            let is_founder = !spec.is_new_member
                && !self.storage.is_removed(id)
                && self.stored_stage(id).await?.is_none()
                && !self.has_lost_replica(id).await?;
            let is_new = is_founder && self.open_log(id)?.bounds().last.is_none();
            if is_new {
                let seeded = seed(
                    &self.open_log(id)?,
                    Vote::new(epoch.get(), self.node.get()),
                    &spec.replicas,
                )
                .await;
                recovered(id, Ok(seeded))?;
            }
            let opened = self.open_group(spec).await?;
            if let Some(replica) = self.groups.get(id).filter(|_| is_new && is_preferred) {
                // If this fails, the election follows its timeout.
                let _ = replica.group().raft.trigger().elect(false).await;
            }
            Ok(opened)
        })
    }

    /// Waits a moment for the first leader of a group that was just opened. With this, a caller that opens thousands of new
    /// groups can limit the number of elections in progress.
    pub fn wait_first_leader<'a>(&'a self, spec: &'a GroupSpec) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let responsive = self.responsive_peers();
            let can_vote = |node: &&NodeId| **node == self.node || responsive.contains(node);
            let has_majority =
                2 * spec.replicas.iter().filter(can_vote).count() > spec.replicas.len();
            let is_due = !spec.is_new_member && has_majority;
            if let Some(replica) = self.groups.get(spec.id).filter(|_| is_due) {
                let elected = replica
                    .group()
                    .wait_leadership(|now| now.leader.is_some() && now.epoch.get() > 0);
                let _ = tokio::time::timeout(ELECTION_USUAL, elected).await;
            }
        })
    }

    /// Initializes the metadata group, and thereby forms the cluster, if a majority of the founding nodes has none. Any
    /// of them may belong to a cluster already. This node therefore first waits for all of them, for a limited time.
    pub(super) fn found_cluster(self: &Arc<Self>, group: Group, founders: Vec<NodeId>) {
        let node = Arc::downgrade(self);
        let timeout = Duration::from_millis(self.config.birth_patience_ms);
        let lone_wait = Duration::from_millis(self.config.lone_founder_wait_ms);
        self.spawn(async move {
            let others = founders.len() - 1;
            if others == 0 && !lone_wait.is_zero() {
                // No count is reached, so this ends early only if a cluster is met.
                let _ = tokio::time::timeout(lone_wait, wait_forming(&node, &founders, 1)).await;
            }
            let all = wait_forming(&node, &founders, others);
            if tokio::time::timeout(timeout, all).await.is_err()
                && !Defect::FormClusterAlone.is_planted()
            {
                tracing::info!("waiting for a majority of cluster.nodes");
                wait_forming(&node, &founders, founders.len() / 2).await;
            }
            // A node that has met a cluster never forms one, not even after that cluster has admitted it.
            if let Some(node) = node.upgrade()
                && node.credentials.watch_rejection().borrow().is_none()
                && (node.founding().is_none() || !node.is_empty(group.id))
                && node.credentials.affiliation.form()
            {
                node.bootstrap_group(group, founders);
            }
        });
    }
}

/// Returns when this number of the other founding nodes is connected and has no cluster, or when the standing of this
/// node is decided otherwise.
async fn wait_forming(node: &Weak<RaftNode>, founders: &[NodeId], count: usize) {
    while let Some(node) = node.upgrade() {
        let affiliation = &node.credentials.affiliation;
        let mut forming = node.connected_peers();
        forming.retain(|peer| founders.contains(peer) && affiliation.is_forming(*peer));
        if forming.len() >= count || affiliation.standing() != Standing::Undecided {
            return;
        }
        drop(node);
        sleep(GREETING_POLL_INTERVAL).await;
    }
}

/// Stores a vote and the first entry in an empty log, because openraft initializes a group only in term 0.
async fn seed(log: &GroupLog, vote: Vote, replicas: &[NodeId]) -> std::io::Result<()> {
    let stored = log
        .vote()
        .map(decode_vote)
        .transpose()
        .map_err(std::io::Error::other)?;
    if stored.is_none_or(|stored| stored.leader_id.term < vote.leader_id.term) {
        let (done, durable) = completion();
        log.save_vote(encode_vote(&vote), done);
        wait(durable).await?;
    }
    let first = first_append(vote, &replicas.iter().map(|id| id.get()).collect());
    let (done, durable) = completion();
    log.append(first.entries.iter().map(to_stored).collect(), done);
    wait(durable).await
}

/// Returns when the log has a first entry.
async fn begin(group: &Group, voters: &BTreeSet<u64>, is_preferred: bool, timeout: Duration) {
    let mut vote = None;
    if is_preferred {
        vote = initialise(group, voters).await;
        if vote.is_none() {
            return;
        }
    }
    while !reaches(group, 0, timeout).await {
        let before = vote;
        vote = initialise(group, voters).await;
        match vote {
            None => return,
            Some(vote) if before == Some(vote) && !hears_leader(group) => {
                begin_without(vote, group, voters).await;
            }
            // The candidate that received the vote may be about to lead, or may lead without having sent the first
            // entry yet.
            Some(_) => {}
        }
    }
}

/// Whether the log has an entry at this index within `timeout`.
async fn reaches(group: &Group, index: u64, timeout: Duration) -> bool {
    let waiting = group.raft.wait(Some(timeout));
    let waiting = waiting.log_index_at_least(Some(index), "the first entries of a group");
    !matches!(waiting.await, Err(WaitError::Timeout(..)))
}

/// Initializes the group. If only a vote that this replica has given prevents this, returns that vote.
async fn initialise(group: &Group, voters: &BTreeSet<u64>) -> Option<Vote> {
    let members: BTreeMap<u64, ()> = voters.iter().map(|id| (*id, ())).collect();
    match group.raft.initialize(members).await {
        Ok(()) => tracing::debug!(group = %group.id, "initialized a raft group"),
        Err(RaftError::APIError(InitializeError::NotAllowed(NotAllowed {
            last_log_id: None,
            vote,
        }))) => return Some(vote),
        // The group is already initialized.
        Err(error) => {
            tracing::debug!(group = %group.id, %error, "this node did not initialize the raft group")
        }
    }
    None
}

/// The candidate that received the vote of this replica is down and has sent nothing. The first entry is the same
/// from every node, so this replica appends it as if it had received it from that candidate.
async fn begin_without(vote: Vote, group: &Group, voters: &BTreeSet<u64>) {
    // A failed attempt is repeated.
    let response = group.raft.append_entries(first_append(vote, voters)).await;
    if response.is_ok_and(|response| response.is_ok()) {
        tracing::info!(group = %group.id, "initialized a raft group without its first leader, which is lost");
        // An election is needed immediately, because another node may lead in the term of that candidate.
        let _ = group.raft.trigger().elect(false).await;
    }
}

fn hears_leader(group: &Group) -> bool {
    group.has_working_leader(|_| true)
}

/// The first request that a leader with this vote sends.
fn first_append(vote: Vote, voters: &BTreeSet<u64>) -> AppendEntriesRequest<TypeConfig> {
    let id = RaftLogId::new(CommittedLeaderId::new(0), 0);
    let membership = Membership::new_with_defaults(vec![voters.clone()], []);
    AppendEntriesRequest {
        vote: Vote {
            committed: true,
            ..vote
        },
        prev_log_id: None,
        entries: vec![Entry::new(id, EntryPayload::Membership(membership))],
        leader_commit: None,
    }
}

/// Leaves a term whose leader is lost. A replica that appended the first entry without its first leader, and
/// stopped before it left that term, would ignore every other leader in this term.
async fn leave_lost_term(group: &Group, timeout: Duration) {
    let vote = group.vote();
    let follows = vote.committed && vote.leader_id.voted_for != group.node.get();
    // The replica refuses other candidates for a while after its leader is lost, so several attempts may be
    // necessary.
    while follows && group.vote() == vote && !reaches(group, 1, timeout).await {
        if !hears_leader(group) && group.vote() == vote {
            let _ = group.raft.trigger().elect(false).await;
        }
    }
}

#[cfg(test)]
#[path = "bootstrap_test.rs"]
mod tests;
