//! Stops timers, heartbeats and elections in groups without activity.
//!
//! An idle group is called *quiet* in the code.
//!
//! ```text
//!   leader    active ──(no activity for a while, every follower has all entries)──► claims that the group is idle
//!             claims ──(every reachable follower agrees)──► quiet, and repeats the claim regularly
//!   follower  active ──(a claim that it agrees with)──► quiet
//!   both      quiet ──(an append, a vote, a refused or missing claim, a node that may be down)──► active
//! ```
//!
//! Other messages replace the heartbeats of each group. One ping per pair of nodes shows that a process is running.
//! One message with all claims of a node shows which groups it still leads, and that they have no new entries. An
//! idle group is therefore as safe as any other. Only its timers are stopped: Raft still decides who votes, and for
//! which candidate.
//!
//! An idle replica with a reachable leader vetoes other candidates, although it gets no heartbeats. The leader of an idle group
//! proposes at once if a majority has answered its pings ever since they agreed to its last claim. Otherwise it may have been
//! replaced, and waits for a round of heartbeats: a refusal is definite, while a lost proposal has an unknown outcome. Pings never
//! count for a commit or a read.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use flotilla_types::{NodeId, RaftGroupId, Term};
use openraft::async_runtime::WatchReceiver;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

use super::Group;
use crate::type_config::{RaftLogId, Vote};

/// If a follower receives no claim for this long, it stops regarding the group as idle and looks for a leader.
pub(crate) const UNCONFIRMED_MAX: Duration = Duration::from_secs(7);

/// The claim of a leader that a group is idle: the log ends at this entry, and every replica has it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct QuietClaim {
    pub(crate) group: RaftGroupId,
    pub(crate) vote: Vote,
    pub(crate) last: RaftLogId,
}

/// Whether a replica is idle.
pub(crate) struct Quiescence {
    is_quiet: AtomicBool,
    /// Number of commands that were proposed on this node, even if they did not enter the log.
    proposals: AtomicU64,
    /// When the last claim of the leader was received. This lock is also held to change whether the replica is
    /// idle.
    confirmed_at: Mutex<Instant>,
}

impl Default for Quiescence {
    fn default() -> Self {
        Self {
            is_quiet: AtomicBool::new(false),
            proposals: AtomicU64::new(0),
            confirmed_at: Mutex::new(Instant::now()),
        }
    }
}

impl Group {
    pub(crate) fn is_quiet(&self) -> bool {
        self.quiescence.is_quiet.load(Ordering::SeqCst)
    }

    /// The number of commands proposed on this node so far.
    pub(crate) fn proposals(&self) -> u64 {
        self.quiescence.proposals.load(Ordering::SeqCst)
    }

    /// Returns the claim that this group is idle, with the followers that must agree. Returns `None` unless this
    /// node leads, no operation is in progress, and the `reachable` nodes include a majority and have all entries.
    pub(crate) fn quiet_claim(&self, reachable: &[NodeId]) -> Option<(QuietClaim, Vec<NodeId>)> {
        if self.leading_term().is_none() || self.is_handing_over() {
            return None;
        }
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        // The metrics of a stopped group still show this node as the leader.
        metrics.running_state.as_ref().ok()?;
        let last = metrics.last_applied?;
        let replication = metrics.replication.as_ref()?;
        if metrics.last_log_index != Some(last.index) {
            return None;
        }
        let membership = metrics.membership_config.membership();
        let voters: Vec<NodeId> = membership.voter_ids().map(NodeId::new).collect();
        let is_settled = membership.get_joint_config().len() == 1
            && membership.non_write_voter_ids().next().is_none();
        let others = voters.iter().filter(|voter| **voter != self.node);
        let followers: Vec<NodeId> = others
            .filter(|voter| reachable.contains(voter))
            .copied()
            .collect();
        let has_all = |follower: &NodeId| replication.get(&follower.get()) == Some(&Some(last));
        if !is_settled
            || 2 * (followers.len() + 1) <= voters.len()
            || !followers.iter().all(has_all)
        {
            return None;
        }
        let claim = QuietClaim {
            group: self.id,
            vote: metrics.vote,
            last,
        };
        Some((claim, followers))
    }

    /// Makes the replica of the leader idle, unless a command was proposed since the counter had the value
    /// `proposals`.
    pub(crate) fn quiesce_as_leader(&self, proposals: u64) {
        self.tenure.note_confirmed();
        self.quiesce();
        // A proposer first increments the counter and then checks whether the group is idle. This order guarantees
        // that one of the two tasks detects the other.
        if self.proposals() != proposals || self.leading_term().is_none() {
            self.wake();
        }
    }

    /// Makes the replica of a follower idle if its state matches the claim of the leader. Returns whether it
    /// matches.
    pub(crate) fn quiesce_as_follower(&self, claim: &QuietClaim) -> bool {
        let agrees = {
            let metrics = self.raft.metrics();
            let metrics = metrics.borrow_watched();
            metrics.vote == claim.vote
                && metrics.last_applied == Some(claim.last)
                && metrics.last_log_index == Some(claim.last.index)
        };
        if agrees {
            self.election.note_claim();
            self.quiesce();
        }
        agrees
    }

    fn quiesce(&self) {
        let mut confirmed_at = self.quiescence.confirmed_at.lock();
        *confirmed_at = Instant::now();
        self.quiescence.is_quiet.store(true, Ordering::SeqCst);
    }

    /// Restarts the timers of this replica. A follower that has heard nothing for a long time stands for election
    /// as soon as it has its turn.
    pub(crate) fn wake(&self) {
        if !self.is_quiet() {
            return;
        }
        let _changing = self.quiescence.confirmed_at.lock();
        if self.quiescence.is_quiet.swap(false, Ordering::SeqCst) {
            self.start_timers();
        }
    }

    /// Makes the replica of a leader active again: it sends heartbeats to its followers and may propose again.
    pub(crate) async fn wake_as_leader(&self) {
        self.expect_confirmation();
        if self.raft.trigger().heartbeat().await.is_err() {
            return;
        }
        self.wake();
        if self.is_only_voter() {
            return;
        }
        // The rest of the lease is for the proposal.
        let renewal_time = self.lease() * 2 / 3;
        let mut metrics = self.raft.data_metrics();
        let renewed = async {
            while self
                .confirmed_before()
                .is_none_or(|age| age >= renewal_time)
            {
                if metrics.changed().await.is_err() {
                    return;
                }
            }
        };
        // Without a majority, the proposal is refused as in any other group.
        let _ = timeout(renewal_time, renewed).await;
    }

    /// Records that a command is about to be proposed, and makes the group active.
    pub(crate) async fn wake_for_proposal(&self) {
        if self.note_proposal() {
            self.wake_as_leader().await;
        }
    }

    /// Returns whether the group must be woken.
    fn note_proposal(&self) -> bool {
        self.quiescence.proposals.fetch_add(1, Ordering::SeqCst);
        self.is_quiet()
    }

    /// Like [`wake_for_proposal`](Self::wake_for_proposal), but without a round trip if the pings vouch for this leader.
    pub(super) async fn wake_for_command(&self, term: Term) {
        if !self.note_proposal() {
            return;
        }
        let claimed_at = *self.quiescence.confirmed_at.lock();
        let is_vouched = claimed_at.elapsed() < UNCONFIRMED_MAX / 2
            && self.is_majority(|voter| self.timing.is_steady_since(voter, claimed_at));
        if !is_vouched {
            return self.wake_as_leader().await;
        }
        // Before the group is active, because the next proposal does not come here.
        self.tenure.note_vouched(term);
        self.expect_confirmation();
        self.wake();
    }

    /// Makes an idle follower continue as if it had last heard of its leader `silence` ago.
    pub(crate) fn assume_silence(&self, silence: Duration) {
        let heard_at = Instant::now().checked_sub(silence);
        let mut confirmed_at = self.quiescence.confirmed_at.lock();
        *confirmed_at = (*confirmed_at).min(heard_at.unwrap_or(*confirmed_at));
    }

    /// The time since the last claim that the group is idle.
    pub(crate) fn unconfirmed_for(&self) -> Duration {
        self.quiescence.confirmed_at.lock().elapsed()
    }
}
