//! Decides when a replica gives up its leader, and which candidate it supports.
//!
//! The election timers and leases of openraft are fixed, so they are turned off. A replica first asks the others for a
//! *pre-vote*, which changes nothing. Only with a majority of them does it let openraft hold an election. Raft alone decides who
//! wins, so the rules here affect availability, never safety.
//!
//! A refusal without a log ID is a *veto*: the group has a leader, or a better candidate. It ends the attempt.

use std::cmp::Ordering;
use std::time::Duration;

use flotilla_types::{Defect, NodeId, RaftGroupId};
use futures::FutureExt;
use futures::future::BoxFuture;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::RaftError;
use openraft::raft::{VoteRequest, VoteResponse};
use parking_lot::Mutex;
use tokio::task::coop::unconstrained;
use tokio::time::Instant;

use super::Group;
use crate::codec::from_log_id;
use crate::type_config::{CommittedLeaderId, RaftLogId, TypeConfig, Vote};

/// The ID of no node. A vote for it starts a term without electing anyone.
const NOBODY: u64 = u64::MAX;
/// An election writes to the disks about this many times in a row.
const WRITES_PER_ELECTION: u32 = 4;

/// What a replica knows about its leader and about elections in progress.
pub(crate) struct Election(Mutex<State>);

struct State {
    /// When the replica last accepted a message of a leader, or granted a vote.
    heard_at: Instant,
    /// The term whose leader has stopped or has begun a transfer.
    vacated: Option<u64>,
    /// The replica does not stand before this time, unless a leader of a later term than this one was elected.
    postponed: Option<(u64, Instant)>,
    /// A candidate with a shorter log has asked for a vote.
    is_needed: bool,
    candidacy: Candidacy,
}

/// The attempt of this replica to become the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Candidacy {
    None,
    PreVote,
    Vote,
}

/// The response to a pre-vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Support {
    Granted,
    Veto,
    /// This replica has a longer log.
    Outdated,
    /// This replica has voted in the proposed term or a later one.
    TermUsed,
}

/// The facts that decide a pre-vote.
#[derive(Clone, Copy, Debug)]
struct Ballot {
    has_leader: bool,
    /// The log of the candidate, compared with the own one.
    log: Ordering,
    is_term_free: bool,
    own_candidacy: Candidacy,
    /// Decides between two candidates with equal logs.
    has_precedence: bool,
}

impl Election {
    pub(crate) fn new() -> Self {
        Self(Mutex::new(State {
            heard_at: Instant::now(),
            vacated: None,
            postponed: None,
            is_needed: false,
            candidacy: Candidacy::None,
        }))
    }

    /// Records an accepted append. It proves less than a heartbeat: a leader still replicates during a transfer.
    pub(crate) fn note_append(&self) {
        self.0.lock().heard_at = Instant::now();
    }

    /// Records that the leader has said that it still leads.
    pub(crate) fn note_leader(&self) {
        let mut state = self.0.lock();
        state.heard_at = Instant::now();
        state.vacated = None;
    }

    /// Records the claim of the leader that the group is idle. `heard_at` stays, and shows that the group was not in use.
    pub(super) fn note_claim(&self) {
        self.0.lock().vacated = None;
    }

    pub(crate) fn heard_at(&self) -> Instant {
        self.0.lock().heard_at
    }

    /// Whether this replica should stand without waiting for its turn. Resets that.
    pub(crate) fn take_need(&self) -> bool {
        std::mem::take(&mut self.0.lock().is_needed)
    }

    /// Returns the previous step. Support for another candidate resets it.
    pub(crate) fn set_candidacy(&self, candidacy: Candidacy) -> Candidacy {
        std::mem::replace(&mut self.0.lock().candidacy, candidacy)
    }
}

impl Ballot {
    fn support(self) -> Support {
        let is_rival = match self.own_candidacy {
            Candidacy::None => false,
            Candidacy::PreVote => self.has_precedence,
            Candidacy::Vote => true,
        };
        match self.log {
            _ if self.has_leader => Support::Veto,
            Ordering::Less => Support::Outdated,
            Ordering::Equal if is_rival => Support::Veto,
            _ if !self.is_term_free => Support::TermUsed,
            _ => Support::Granted,
        }
    }
}

impl Group {
    /// How long a follower keeps a silent leader, and a leader accepts proposals without a response from a majority.
    pub(crate) fn lease(&self) -> Duration {
        self.timing.config.silence_timeout() + 2 * self.majority_round_trip()
    }

    /// The time that a majority needs to respond. With slow disks, a response waits for the write in progress and for its own.
    pub(crate) fn majority_round_trip(&self) -> Duration {
        if Defect::FixedLease.is_planted() {
            return Duration::ZERO;
        }
        let voters = self.voters();
        let round_trip = self.timing.majority_round_trip(&voters);
        if Defect::FixedElectionTimeout.is_planted() {
            return round_trip;
        }
        round_trip + 2 * self.timing.majority_write_delay(&voters)
    }

    /// How long an election may take if this node has needed `write_time` to store a vote.
    pub(crate) fn election_time(&self, write_time: Duration) -> Duration {
        self.lease() + WRITES_PER_ELECTION * write_time
    }

    /// Records that the current leader has stopped, or has begun a transfer.
    pub(crate) fn note_vacated(&self, term: u64) {
        self.election.0.lock().vacated = Some(term);
    }

    pub(crate) fn is_vacated(&self) -> bool {
        let vacated = self.election.0.lock().vacated;
        vacated == Some(self.leadership().epoch.get())
    }

    /// Leaves the current election to other replicas for this long.
    pub(crate) fn postpone_candidacy(&self, duration: Duration) {
        let term = self.leadership().epoch.get();
        let until = Some(Instant::now() + duration).max(self.postponed_until());
        self.election.0.lock().postponed = until.map(|until| (term, until));
    }

    pub(crate) fn postponed_until(&self) -> Option<Instant> {
        let (term, until) = self.election.0.lock().postponed?;
        let now = self.leadership();
        let is_decided = now.leader.is_some() && now.epoch.get() > term;
        (!is_decided).then_some(until)
    }

    /// Whether this replica leads, or follows a leader, with the responses that this requires. `is_responding` tells
    /// whether this node reaches another one.
    pub(crate) fn has_working_leader(&self, is_responding: impl Fn(NodeId) -> bool) -> bool {
        let Some(leader) = self.leadership().leader else {
            return false;
        };
        if leader == self.node {
            return !self.is_handing_over()
                && self.unanswered_for() < self.lease()
                && self.is_majority(is_responding);
        }
        let is_heard = self.is_quiet() || self.election.heard_at().elapsed() < self.lease();
        is_heard && !self.is_vacated() && is_responding(leader)
    }

    /// The request with which this replica asks for pre-votes.
    pub(crate) fn pre_vote_request(&self) -> VoteRequest<TypeConfig> {
        let next_term = self.leadership().epoch.get() + 1;
        VoteRequest::new(Vote::new(next_term, self.node.get()), self.last_log_id())
    }

    /// Does not wait for the task of the group, so that an overloaded node responds as quickly as to a ping.
    pub(crate) fn on_pre_vote(
        &self,
        request: &VoteRequest<TypeConfig>,
        has_leader: bool,
    ) -> VoteResponse<TypeConfig> {
        if !self.exclusion.admits(request.last_log_id) {
            return self.veto();
        }
        let vote = self.vote();
        let last = self.last_log_id();
        let candidate = NodeId::new(request.vote.leader_id.voted_for);
        let ballot = Ballot {
            has_leader,
            log: request.last_log_id.cmp(&last),
            is_term_free: request.vote >= vote,
            own_candidacy: self.election.0.lock().candidacy,
            has_precedence: scatter(self.id, self.node) < scatter(self.id, candidate),
        };
        let support = ballot.support();
        match support {
            Support::Veto => return self.veto(),
            Support::Granted => {
                self.election.set_candidacy(Candidacy::None);
                self.postpone_candidacy(self.lease());
            }
            Support::Outdated => self.stand_at_once(),
            Support::TermUsed => {}
        }
        VoteResponse::new(vote, last, support == Support::Granted)
    }

    /// A candidate has had a majority of pre-votes or the consent of the leader, so no lease applies.
    pub(crate) fn on_vote(
        &self,
        mut request: VoteRequest<TypeConfig>,
    ) -> BoxFuture<'_, Result<VoteResponse<TypeConfig>, RaftError<TypeConfig>>> {
        Box::pin(async move {
            if !self.exclusion.admits(request.last_log_id) {
                return Ok(self.veto());
            }
            let asked_at = Instant::now();
            request.leadership_transfer_from = self.leader_vote();
            let response = self.raft.vote(request).await?;
            if response.vote_granted {
                self.election.note_append();
                self.postpone_candidacy(self.election_time(asked_at.elapsed()));
            }
            self.wake();
            Ok(response)
        })
    }

    /// Moves to a later term without supporting anyone in it. A leader steps down. Does nothing if the queue of the group is full.
    pub(crate) fn enter_term(&self, term: u64) {
        let longest_log = RaftLogId::new(CommittedLeaderId::new(term), 0);
        let mut request = VoteRequest::new(Vote::new(term, NOBODY), Some(longest_log));
        request.leadership_transfer_from = self.leader_vote();
        // The response would wait for the disk, which may be the problem.
        let _ = unconstrained(self.raft.vote(request)).now_or_never();
    }

    fn stand_at_once(&self) {
        self.election.0.lock().is_needed = true;
        self.check_timers_now();
    }

    fn veto(&self) -> VoteResponse<TypeConfig> {
        VoteResponse::new(self.vote(), None, false)
    }

    /// Openraft ignores the lease of a leader for a request that names its vote.
    fn leader_vote(&self) -> Option<Vote> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let leader = metrics.current_leader?;
        Some(Vote::new_committed(metrics.current_term, leader))
    }

    pub(super) fn last_log_id(&self) -> Option<RaftLogId> {
        let stored = self.log.bounds().last.map(from_log_id);
        stored.max(self.raft.data_metrics().borrow_watched().last_log)
    }
}

/// An order of the replicas of a group, and of the groups of a node. It differs from group to group and from node to node.
pub(crate) fn scatter(group: RaftGroupId, node: NodeId) -> u64 {
    const GOLDEN_RATIO: u64 = 0x9e37_79b9_7f4a_7c15;
    let sum = u64::from(group.get()).wrapping_add(node.get());
    sum.wrapping_mul(GOLDEN_RATIO)
}

#[cfg(test)]
mod tests {
    use super::*;

    const EQUAL: Ballot = Ballot {
        has_leader: false,
        log: Ordering::Equal,
        is_term_free: true,
        own_candidacy: Candidacy::None,
        has_precedence: true,
    };

    #[test]
    fn replica_with_a_leader_vetoes_every_candidate() {
        for log in [Ordering::Less, Ordering::Equal, Ordering::Greater] {
            let ballot = Ballot {
                has_leader: true,
                log,
                ..EQUAL
            };
            assert_eq!(ballot.support(), Support::Veto);
        }
    }

    #[test]
    fn exactly_one_of_two_simultaneous_candidates_is_supported() {
        let asking = |log, has_precedence| {
            let ballot = Ballot {
                own_candidacy: Candidacy::PreVote,
                log,
                has_precedence,
                ..EQUAL
            };
            ballot.support() == Support::Granted
        };
        for log in [Ordering::Less, Ordering::Equal, Ordering::Greater] {
            assert_ne!(asking(log, true), asking(log.reverse(), false), "{log:?}");
        }
    }

    #[test]
    fn shorter_log_and_used_term_are_refused_without_a_veto() {
        assert_eq!(EQUAL.support(), Support::Granted);
        let shorter = Ballot {
            log: Ordering::Less,
            ..EQUAL
        };
        assert_eq!(shorter.support(), Support::Outdated);
        let late = Ballot {
            is_term_free: false,
            ..EQUAL
        };
        assert_eq!(late.support(), Support::TermUsed);
    }
}
