//! One Raft group on this node: the functions that partitions, coordinators and the metadata group share.

mod activity;
mod election;
mod exclusion;
mod leaving;
mod progress;
mod quiescence;
mod tenure;
mod timing;

#[cfg(test)]
mod quiescence_test;

use std::collections::BTreeSet;
use std::io;
use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use flotilla_storage::GroupLog;
use flotilla_types::{Defect, LeaderEpoch, LogIndex, NodeId, RaftGroupId, Term, invariant};
use futures::future::BoxFuture;
use openraft::async_runtime::{Instant, WatchReceiver};
use openraft::errors::{ClientWriteError, ForwardReason};
use openraft::raft::linearizable_read::LinearizerOption;
use openraft::raft::{ClientWriteResult, TransferLeaderRequest};
use tokio::sync::{oneshot, watch};

pub(crate) use self::activity::Activated;
pub(crate) use self::election::{Candidacy, Election, scatter};
pub(crate) use self::exclusion::Exclusion;
use self::leaving::Leaving;
pub(crate) use self::leaving::RemovalProgress;
pub(crate) use self::progress::CAUGHT_UP_ENTRIES;
pub use self::progress::{Lag, ReplicaProgress};
use self::quiescence::Quiescence;
pub(crate) use self::quiescence::{QuietClaim, UNCONFIRMED_MAX};
pub(crate) use self::tenure::Tenure;
pub(crate) use self::timing::Timing;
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
    pub(crate) activated: Arc<Activated>,
    pub(crate) timing: Arc<Timing>,
    pub(crate) election: Election,
    pub(crate) tenure: Tenure,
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
        let term = Term::new(metrics.vote.leader_id.term);
        let leader = metrics.current_leader.map(NodeId::new);
        Leadership {
            leader: leader.filter(|leader| *leader != self.node || !self.tenure.has_ended(term)),
            epoch: term.to_leader_epoch(),
        }
    }

    pub(crate) fn vote(&self) -> Vote {
        self.raft.server_metrics().borrow_watched().vote
    }

    /// The term in which this node leads, if it leads.
    pub(crate) fn leading_term(&self) -> Option<Term> {
        let term = self.elected_term()?;
        (!self.tenure.has_ended(term)).then_some(term)
    }

    pub(crate) fn is_candidate(&self) -> bool {
        self.raft.server_metrics().borrow_watched().state == openraft::ServerState::Candidate
    }

    pub(crate) fn is_running(&self) -> bool {
        self.raft.metrics().borrow_watched().running_state.is_ok()
    }

    /// The term in which openraft leads. This node may have resigned from it.
    fn elected_term(&self) -> Option<Term> {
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
            let resigned = self.tenure.ended.notified();
            let leadership = self.leadership();
            if accept(&leadership) {
                return Some(leadership);
            }
            tokio::select! {
                biased;
                changed = metrics.changed() => changed.ok()?,
                () = resigned => {}
            }
        }
    }

    /// Waits until a majority confirms that this node leads, and until the node has applied everything that was
    /// committed before.
    pub(crate) fn confirm_leading(&self) -> BoxFuture<'_, Result<(), ProposeError>> {
        Box::pin(async move {
            let term = self.require_leading()?;
            if Defect::StaleRead.is_planted() {
                return Ok(());
            }
            // Only responses to requests that are sent from now on count.
            let option = LinearizerOption::new(Some(Duration::ZERO), true);
            let confirming = self
                .raft
                .ensure_linearizable(option.with_wait_timeout(self.lease()));
            let confirmed = async {
                tokio::select! {
                    biased;
                    confirmed = confirming => confirmed.is_ok(),
                    () = self.next_response(), if Defect::LateResponseConfirms.is_planted() => true,
                }
            };
            match self.unless_resigned(term, confirmed).await {
                Some(true) => Ok(()),
                Some(false) | None => Err(ProposeError::Unsettled { group: self.id }),
            }
        })
    }

    /// Waits until a follower acknowledges more entries, whenever they were sent.
    async fn next_response(&self) {
        let mut metrics = self.raft.data_metrics();
        let before = metrics.borrow_watched().replication.clone();
        while metrics.changed().await.is_ok() {
            let now = &metrics.borrow_watched().replication;
            if now.is_some() && *now != before {
                return;
            }
        }
        std::future::pending().await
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
        let deposed = self.wait_deposed(term);
        let unsettled = ProposeError::Unsettled { group: self.id };
        tokio::select! {
            result = settled => result.map(drop).map_err(|_| unsettled),
            () = deposed => Err(unsettled),
        }
    }

    /// Waits until this node no longer leads in this term.
    pub(crate) async fn wait_deposed(&self, term: Term) {
        let epoch = term.to_leader_epoch();
        self.wait_leadership(|now| now.epoch != epoch || now.leader != Some(self.node))
            .await;
    }

    /// Queues a command that is valid only in this leadership. `on_outcome` runs exactly once, even if the caller
    /// no longer waits.
    pub(crate) async fn propose(
        &self,
        command: Bytes,
        term: Term,
        on_outcome: impl FnOnce(Result<Reply, ProposeError>) + Send + 'static,
    ) {
        self.wake_for_command(term).await;
        if !self.may_propose(term) {
            let unsettled = ProposeError::Unsettled { group: self.id };
            return on_outcome(self.require_leading().and(Err(unsettled)));
        }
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
            self.wait_outcome(term, receiver).await?
        })
    }

    /// Waits for the outcome of a proposal of this term.
    pub(crate) async fn wait_outcome<T>(
        &self,
        term: Term,
        receiver: oneshot::Receiver<T>,
    ) -> Result<T, ProposeError> {
        match self.unless_resigned(term, receiver).await {
            Some(Ok(outcome)) => Ok(outcome),
            Some(Err(_)) => Err(ProposeError::Stopped { group: self.id }),
            None => Err(ProposeError::ResultUnknown { group: self.id }),
        }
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

    /// Transfers leadership to another replica and waits until the transfer is complete or the timeout expires. The
    /// timeout is for a fast network. A transfer that fails ends with an election.
    pub(crate) fn transfer_leader(&self, to: NodeId, timeout: Duration) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            let Some(term) = self.leading_term() else {
                return false;
            };
            self.note_handover(term);
            let timeout = timeout + 4 * self.timing.round_trip(to);
            let moving = async {
                self.wake_for_proposal().await;
                self.raft.trigger().transfer_leader(to.get()).await.ok()?;
                self.wait_leadership(|leadership| leadership.leader == Some(to))
                    .await
            };
            matches!(tokio::time::timeout(timeout, moving).await, Ok(Some(_)))
        })
    }

    /// Handles the announcement of a transfer by the leader. Returns false if the group has stopped, or if this replica is
    /// the successor of a leader whose log ends before its removal.
    pub(crate) async fn follow_transfer(&self, request: TransferLeaderRequest<TypeConfig>) -> bool {
        let is_successor = *request.to_node_id() == self.node.get();
        if is_successor && !self.exclusion.admits(request.last_log_id().copied()) {
            return false;
        }
        // Another replica stands only if the successor fails.
        self.note_vacated(request.from_leader().leader_id.term);
        self.postpone_candidacy(self.lease());
        self.wake();
        // The successor waits for the last entry of the leader. Openraft counts only the entries that were written
        // since the start, so a restarted replica of an idle group would wait in vain for one that it has.
        let last = self.last_log_id();
        let missing = request
            .last_log_id()
            .filter(|wanted| last.as_ref() < Some(wanted));
        let (from, to) = (*request.from_leader(), *request.to_node_id());
        let request = TransferLeaderRequest::new(from, to, missing.copied());
        self.raft.handle_transfer_leader(request).await.is_ok()
    }

    /// Waits until the group has stopped on this node.
    pub(crate) async fn stopped(&self) {
        let mut metrics = self.raft.server_metrics();
        while metrics.changed().await.is_ok() {}
    }

    /// Whether `id` has a later term than the last committed entry, although it is not behind that entry.
    pub(crate) fn contradicts_committed(&self, id: RaftLogId) -> bool {
        let committed = self.raft.metrics().borrow_watched().local_committed;
        committed.is_some_and(|committed| id > committed && id.index <= committed.index)
    }

    /// Checks that this replica does not lead with a membership from before its removal.
    pub(crate) fn assert_exclusion_is_respected(&self) {
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        let leads = metrics.state == openraft::ServerState::Leader;
        invariant!(
            12,
            !leads || !self.exclusion.outdates(&metrics.membership_config),
            "this node leads group {} with the membership at {:?}, although a later one has removed it",
            self.id,
            metrics.membership_config.log_id()
        );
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
    pub(crate) fn is_majority(&self, has: impl Fn(NodeId) -> bool) -> bool {
        self.is_quorum(|voter| voter == self.node || has(voter))
    }

    /// Whether the nodes for which `has` returns true are a majority of the voters: during a change, of the old and the new ones.
    pub(crate) fn is_quorum(&self, has: impl Fn(NodeId) -> bool) -> bool {
        let membership = Arc::clone(
            &self
                .raft
                .server_metrics()
                .borrow_watched()
                .membership_config,
        );
        let is_majority = |voters: &BTreeSet<u64>| {
            let present = voters.iter().filter(|voter| has(NodeId::new(**voter)));
            2 * present.count() > voters.len()
        };
        let quorums = membership.get_joint_config();
        !quorums.is_empty() && quorums.iter().all(is_majority)
    }

    /// If this node leads and has entries that are not committed: a number that grows whenever the first of them comes closer to
    /// a majority.
    pub(crate) fn awaited_position(&self) -> Option<u64> {
        let metrics = self.raft.data_metrics();
        let metrics = metrics.borrow_watched();
        let awaited = metrics.local_committed.map_or(0, |id| id.index + 1);
        if metrics.last_log?.index < awaited {
            return None;
        }
        let matched = metrics.replication.as_ref()?.values().flatten();
        Some(awaited + matched.map(|id| id.index.min(awaited)).sum::<u64>())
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
        heard.is_some_and(|at| at.elapsed() < timeout + 2 * self.timing.round_trip(replica))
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
