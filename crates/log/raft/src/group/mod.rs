//! One Raft group on this node: the functions that partitions, coordinators and the metadata group share.

mod activity;
mod exclusion;
mod leaving;
mod progress;
mod quiescence;

#[cfg(test)]
mod quiescence_test;

use std::io;
use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use flotilla_storage::GroupLog;
use flotilla_types::{Defect, LeaderEpoch, LogIndex, NodeId, RaftGroupId, Term};
use futures::future::BoxFuture;
use openraft::async_runtime::{Instant, WatchReceiver};
use openraft::errors::{ClientWriteError, ForwardReason};
use openraft::raft::{ClientWriteResult, ReadPolicy, TransferLeaderRequest};
use tokio::sync::{oneshot, watch};

pub(crate) use self::activity::{Activated, Activity};
pub(crate) use self::exclusion::Exclusion;
use self::leaving::Leaving;
pub(crate) use self::leaving::RemovalProgress;
pub(crate) use self::progress::CAUGHT_UP_ENTRIES;
pub use self::progress::{Lag, ReplicaProgress};
use self::quiescence::Quiescence;
pub(crate) use self::quiescence::{QuietClaim, UNCONFIRMED_MAX};
use crate::codec::from_log_id;
use crate::limits::GROUP_COMMAND_BYTES_MAX;
use crate::log_store::AppendTimes;
use crate::machine::Raft;
use crate::opaque::Opaque;
use crate::type_config::{
    Callback, Command, CommittedLeaderId, RaftLogId, Reply, StoredMembership, TypeConfig, Vote,
};

/// An election that takes longer than this has probably failed.
pub(crate) const ELECTION_USUAL: Duration = Duration::from_millis(400);

/// The leader of a group, as known to this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Leadership {
    pub leader: Option<NodeId>,
    pub epoch: LeaderEpoch,
}

/// Why a proposal was not applied.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// Refused before it entered the log.
    #[error("this node does not lead raft group {group}")]
    NotLeader {
        group: RaftGroupId,
        leadership: Leadership,
    },
    /// Refused before it entered the log: this node leads, but a majority has not confirmed it yet.
    #[error(
        "the leader of raft group {group} is not confirmed by a majority at the moment; try again"
    )]
    Unsettled { group: RaftGroupId },
    /// Refused before it entered the log: the request exceeds the size limit of the connections between nodes.
    #[error(
        "the request needs {bytes} bytes in the log of the coordinator; the maximum is \
         {GROUP_COMMAND_BYTES_MAX}"
    )]
    TooLarge { bytes: usize },
    /// The command entered the log of this node. The log of the new leader may or may not contain it.
    #[error("leadership of raft group {group} changed before the outcome was known")]
    ResultUnknown { group: RaftGroupId },
    /// The group has stopped on this node.
    #[error("raft group {group} has stopped")]
    Stopped { group: RaftGroupId },
}

/// A handle that is cheap to clone.
#[derive(Clone)]
pub(crate) struct Group(Opaque<GroupParts>);

pub(crate) struct GroupParts {
    pub(crate) id: RaftGroupId,
    pub(crate) node: NodeId,
    pub(crate) raft: Raft,
    pub(crate) log: GroupLog,
    pub(crate) append_times: Arc<AppendTimes>,
    pub(crate) quiescence: Arc<Quiescence>,
    pub(crate) activity: Activity,
    /// The replicas that have asked to leave a group that this node leads.
    pub(crate) leaving: Arc<Leaving>,
    pub(crate) exclusion: Arc<Exclusion>,
}

impl From<GroupParts> for Group {
    fn from(parts: GroupParts) -> Self {
        Self(Opaque::new(parts))
    }
}

impl Deref for Group {
    type Target = GroupParts;

    fn deref(&self) -> &GroupParts {
        &self.0
    }
}

impl Group {
    pub(crate) fn leadership(&self) -> Leadership {
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        Leadership {
            leader: metrics.current_leader.map(NodeId::new),
            epoch: LeaderEpoch::new(metrics.vote.leader_id.term),
        }
    }

    pub(crate) fn vote(&self) -> Vote {
        self.raft.server_metrics().borrow_watched().vote
    }

    /// Whether this node leads and a majority has responded within `timeout`. A leader that receives no responses
    /// still considers itself the leader until it hears of another one.
    pub(crate) fn is_confirmed_leader(&self, timeout: Duration) -> bool {
        if self.leading_term().is_none() {
            return false;
        }
        if self.voters() == [self.node] {
            return true;
        }
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        metrics
            .last_quorum_acked
            .is_some_and(|acked| acked.elapsed() < timeout)
    }

    /// The term in which this node leads, if it leads.
    pub(crate) fn leading_term(&self) -> Option<Term> {
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        let leads = metrics.state == openraft::ServerState::Leader
            && metrics.current_leader == Some(self.node.get());
        leads.then(|| Term::new(metrics.vote.leader_id.term))
    }

    /// Waits for a leader that `accept` accepts.
    pub(crate) async fn wait_leadership(
        &self,
        accept: impl Fn(&Leadership) -> bool,
    ) -> Option<Leadership> {
        let mut metrics = self.raft.server_metrics();
        loop {
            let leadership = self.leadership();
            if accept(&leadership) {
                return Some(leadership);
            }
            if metrics.changed().await.is_err() {
                return None;
            }
        }
    }

    /// Waits until a majority confirms that this node leads, and until the node has applied everything that was
    /// committed before.
    pub(crate) fn confirm_leading(&self) -> BoxFuture<'_, Result<(), ProposeError>> {
        Box::pin(async move {
            self.require_leading()?;
            if Defect::StaleRead.is_planted() {
                return Ok(());
            }
            let confirmed = self.raft.ensure_linearizable(ReadPolicy::ReadIndex).await;
            let unsettled = |_| ProposeError::Unsettled { group: self.id };
            confirmed.map(drop).map_err(unsettled)
        })
    }

    /// Returns the term if this node leads, or an error with the current leader.
    pub(crate) fn require_leading(&self) -> Result<Term, ProposeError> {
        self.leading_term().ok_or_else(|| ProposeError::NotLeader {
            group: self.id,
            leadership: self.leadership(),
        })
    }

    /// Waits until this node, if it leads, has applied everything that earlier leaders committed. This is the case
    /// when it has applied an entry of its own term.
    pub(crate) async fn wait_settled(
        &self,
        mut applied_term: watch::Receiver<Option<Term>>,
    ) -> Result<(), ProposeError> {
        let term = self.require_leading()?;
        let settled = applied_term.wait_for(|applied| *applied >= Some(term));
        let deposed = self.wait_leadership(|now| now.epoch != term.to_leader_epoch());
        let unsettled = ProposeError::Unsettled { group: self.id };
        tokio::select! {
            result = settled => result.map(drop).map_err(|_| unsettled),
            _ = deposed => Err(unsettled),
        }
    }

    /// Queues a command that is valid only in this leadership. `on_outcome` runs exactly once, even if the caller
    /// no longer waits.
    pub(crate) async fn propose(
        &self,
        command: Bytes,
        term: Term,
        on_outcome: impl FnOnce(Result<Reply, ProposeError>) + Send + 'static,
    ) {
        self.wake_for_proposal().await;
        let group = self.clone();
        let callback = Callback(Box::new(move |result: ClientWriteResult<TypeConfig>| {
            on_outcome(group.outcome(result));
        }));
        let write = self
            .raft
            .write(Command(command))
            .with_leader(CommittedLeaderId::new(term.get()))
            .responder(callback);
        if write.await.is_err() {
            tracing::error!(group = %self.id, "the raft group has stopped; the proposal fails");
        }
    }

    /// Proposes a command and waits for the result of the state machine.
    pub(crate) fn propose_and_wait(
        &self,
        command: Bytes,
    ) -> BoxFuture<'_, Result<Reply, ProposeError>> {
        Box::pin(async move {
            let term = self.require_leading()?;
            let (sender, receiver) = oneshot::channel();
            self.propose(command, term, move |outcome| {
                // The caller may no longer be waiting.
                let _ = sender.send(outcome);
            })
            .await;
            let stopped = ProposeError::Stopped { group: self.id };
            receiver.await.unwrap_or(Err(stopped))
        })
    }

    fn outcome(&self, result: ClientWriteResult<TypeConfig>) -> Result<Reply, ProposeError> {
        match result {
            Ok(response) => Ok(response.data),
            Err(ClientWriteError::ForwardToLeader(forward)) => Err(match forward.reason {
                ForwardReason::NotLeader => ProposeError::NotLeader {
                    group: self.id,
                    leadership: self.leadership(),
                },
                ForwardReason::LeadershipTransfer | ForwardReason::LeaseExpired => {
                    ProposeError::Unsettled { group: self.id }
                }
            }),
            Err(_) => Err(ProposeError::ResultUnknown { group: self.id }),
        }
    }

    /// Transfers leadership to another replica and waits until the transfer is complete or the timeout expires.
    pub(crate) fn transfer_leader(&self, to: NodeId, timeout: Duration) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            let Some(term) = self.leading_term() else {
                return false;
            };
            self.quiescence.note_handover(term);
            let moving = async {
                self.wake_for_proposal().await;
                self.raft.trigger().transfer_leader(to.get()).await.ok()?;
                self.wait_leadership(|leadership| leadership.leader == Some(to))
                    .await
            };
            matches!(tokio::time::timeout(timeout, moving).await, Ok(Some(_)))
        })
    }

    /// Handles the announcement of a transfer by the leader. Returns false if the group has stopped.
    pub(crate) async fn follow_transfer(&self, request: TransferLeaderRequest<TypeConfig>) -> bool {
        // The successor waits for the last entry of the leader. Openraft counts only the entries that were written
        // since the start, so a restarted replica of an idle group would wait in vain for one that it has.
        let last = self.log.bounds().last.map(from_log_id);
        let missing = request
            .last_log_id()
            .filter(|wanted| last.as_ref() < Some(wanted));
        let (from, to) = (*request.from_leader(), *request.to_node_id());
        let request = TransferLeaderRequest::new(from, to, missing.copied());
        self.raft.handle_transfer_leader(request).await.is_ok()
    }

    /// Restricts the votes of a replica that is still empty: see [`Exclusion`].
    pub(crate) fn exclude(&self, excluded_by: RaftLogId) {
        self.exclusion.begin(excluded_by);
        self.raft.runtime_config().elect(false);
    }

    /// Waits until the group has stopped on this node.
    pub(crate) async fn stopped(&self) {
        self.wait_leadership(|_| false).await;
    }

    /// Stops waiting for a leader whose process has ended. One of the other replicas stands for election
    /// immediately. The group number determines which one, so that votes do not split and leaders are distributed.
    /// On that replica, the call returns after the election, so that the caller can limit their number.
    pub(crate) async fn replace_leader(&self, gone: NodeId) {
        let (vote, followed) = {
            let metrics = self.raft.server_metrics();
            let metrics = metrics.borrow_watched();
            (metrics.vote, metrics.current_leader.map(NodeId::new))
        };
        if followed != Some(gone) || self.exclusion.holds() {
            return;
        }
        let mut successors = self.voters();
        successors.retain(|voter| *voter != gone);
        let rank = self.id.get() as usize % successors.len().max(1);
        let Some(successor) = successors.get(rank) else {
            return;
        };
        let request = TransferLeaderRequest::new(vote, successor.get(), None);
        // A refusal means that there is already a newer vote.
        let _ = self.raft.handle_transfer_leader(request).await;
        // The other replicas resume when they receive the vote request.
        if *successor == self.node {
            self.wake();
            let elected = self.wait_leadership(|now| now.leader.is_some_and(|node| node != gone));
            let _ = tokio::time::timeout(ELECTION_USUAL, elected).await;
        }
    }

    /// The membership of the last entry that has one, committed or not.
    pub(crate) fn effective_membership(&self) -> StoredMembership {
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        StoredMembership::clone(&metrics.membership_config)
    }

    pub(crate) fn voters(&self) -> Vec<NodeId> {
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        metrics
            .membership_config
            .voter_ids()
            .map(NodeId::new)
            .collect()
    }

    /// Whether this node and the nodes for which `has` returns true are a majority of the voters.
    pub(crate) fn is_majority(&self, mut has: impl FnMut(NodeId) -> bool) -> bool {
        let voters = self.voters();
        let with = voters
            .iter()
            .filter(|voter| **voter == self.node || has(**voter));
        2 * with.count() > voters.len()
    }

    /// The progress of the followers, if this node leads.
    pub(crate) fn progress(&self) -> Vec<ReplicaProgress> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        progress::of_followers(&metrics, &self.log, &self.append_times)
    }

    /// Whether a follower has responded within `timeout`, if this node leads. Followers of an idle group receive no
    /// requests.
    pub(crate) fn has_responded(&self, replica: NodeId, timeout: Duration) -> bool {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let heard = metrics
            .heartbeat
            .as_ref()
            .and_then(|heard| *heard.get(&replica.get())?);
        heard.is_some_and(|at| at.elapsed() < timeout)
    }

    /// Whether a follower has almost all entries, if this node leads.
    pub(crate) fn has_caught_up(&self, replica: NodeId) -> bool {
        let mut progress = self.progress().into_iter();
        progress.any(|known| known.node == replica && known.has_caught_up())
    }

    /// The reason for which the group stopped, unless it was stopped by this node.
    pub(crate) fn failure(&self) -> Option<String> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        match &metrics.running_state {
            Ok(()) | Err(openraft::errors::Fatal::Stopped) => None,
            Err(fatal) => Some(fatal.to_string()),
        }
    }

    /// Creates a new snapshot and purges the log up to it.
    pub(crate) async fn compact(&self, up_to: LogIndex, timeout: Duration) -> io::Result<()> {
        let stopped = |_| io::Error::other("the group has stopped");
        self.raft.trigger().snapshot().await.map_err(stopped)?;
        let wait = self.raft.wait(Some(timeout));
        wait.metrics(
            |metrics| metrics.snapshot.is_some_and(|id| id.index >= up_to.get()),
            "a snapshot at the purge point",
        )
        .await
        .map_err(io::Error::other)?;
        let trigger = self.raft.trigger();
        trigger.purge_log(up_to.get()).await.map_err(stopped)
    }
}
