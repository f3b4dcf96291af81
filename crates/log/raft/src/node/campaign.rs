//! One attempt of a replica to become the leader: a round of pre-votes, then the election.

use std::collections::BTreeSet;
use std::sync::Arc;

use flotilla_types::{Defect, NodeId};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use openraft::async_runtime::WatchReceiver;
use tokio::time::{Instant, timeout, timeout_at};

use crate::group::{Candidacy, Group};
use crate::peer::Links;

/// Each failed attempt doubles the pause before the next one, or the time for its election, at most this many times.
const DOUBLINGS_MAX: u32 = 4;

/// How an attempt has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CampaignOutcome {
    /// The group has a leader, which may be another node.
    Led,
    NoSupport,
    NotElected,
}

/// The failed attempts since the group last had a leader.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Failures {
    pre_votes: u32,
    elections: u32,
}

impl Failures {
    pub(super) fn note(&mut self, outcome: CampaignOutcome) {
        match outcome {
            CampaignOutcome::Led => *self = Self::default(),
            CampaignOutcome::NoSupport => self.pre_votes = DOUBLINGS_MAX.min(self.pre_votes + 1),
            CampaignOutcome::NotElected => self.elections = DOUBLINGS_MAX.min(self.elections + 1),
        }
    }

    /// The pause before the next attempt, in heartbeat intervals.
    pub(super) const fn pause(self) -> u32 {
        (1 << self.pre_votes) / 2
    }
}

pub(super) async fn run(group: Group, links: Arc<Links>, failures: Failures) -> CampaignOutcome {
    group.election.set_candidacy(Candidacy::PreVote);
    let outcome = match timeout(group.lease(), collect_pre_votes(&group, &links)).await {
        Ok(Ok(())) => hold_election(&group, failures).await,
        Ok(Err(outcome)) => outcome,
        Err(_) => CampaignOutcome::NoSupport,
    };
    group.election.set_candidacy(Candidacy::None);
    outcome
}

/// Succeeds if a majority would vote for this replica, and its leader does not object.
async fn collect_pre_votes(group: &Group, links: &Links) -> Result<(), CampaignOutcome> {
    let request = &group.pre_vote_request();
    let config = &group.timing.config;
    let ask = |voter: NodeId| async move {
        let response = links.get(voter)?.pre_vote(group.id, request).await;
        Some((voter, response.ok()?))
    };
    let others = group.voters().into_iter().filter(|id| *id != group.node);
    let mut responses: FuturesUnordered<_> = others.map(ask).collect();
    let leader = group.leadership().leader;
    // The heartbeats of an overloaded leader are late, but it responds to a pre-vote about as quickly as the others.
    let mut awaited = leader.filter(|node| links.is_responding(*node, config.silence_timeout()));
    let leader_deadline = Instant::now() + config.ping_interval() + 2 * group.majority_round_trip();
    let mut supporters = BTreeSet::from([group.node]);
    loop {
        let response = if !group.is_quorum(|voter| supporters.contains(&voter)) {
            responses.next().await.ok_or(CampaignOutcome::NoSupport)?
        } else if awaited.is_some()
            && let Ok(Some(response)) = timeout_at(leader_deadline, responses.next()).await
        {
            response
        } else {
            return Ok(());
        };
        let Some((voter, response)) = response else {
            continue;
        };
        awaited.take_if(|leader| *leader == voter);
        let term = response.vote.leader_id.term;
        if response.vote_granted {
            supporters.insert(voter);
        } else if response.last_log_id.is_none() {
            if leader == Some(voter) && response.vote == group.vote() {
                group.election.note_leader();
            }
            return Err(CampaignOutcome::NoSupport);
        } else if term >= request.vote.leader_id.term {
            // A replica with a shorter log would otherwise refuse the term of every later attempt.
            group.enter_term(term);
        }
    }
}

async fn hold_election(group: &Group, failures: Failures) -> CampaignOutcome {
    let has_yielded = group.election.set_candidacy(Candidacy::Vote) != Candidacy::PreVote;
    if has_yielded {
        return CampaignOutcome::NoSupport;
    }
    let before = group.leadership().epoch;
    let begun_at = Instant::now();
    let has_voted = async {
        let with_pre_vote = false;
        group.raft.trigger().elect(with_pre_vote).await.ok()?;
        group.wait_leadership(|now| now.epoch > before).await
    };
    let write_timeout = group.timing.config.replication_timeout() + group.majority_round_trip();
    if !matches!(timeout(write_timeout, has_voted).await, Ok(Some(_))) {
        // The disk hangs. As a candidate, this replica would go on vetoing the others.
        group.postpone_candidacy(write_timeout);
        return CampaignOutcome::NotElected;
    }
    let election_time = if Defect::FixedElectionTimeout.is_planted() {
        group.timing.config.silence_timeout()
    } else {
        group.election_time(begun_at.elapsed()) * (1 << failures.elections)
    };
    let elected = group.wait_leadership(|now| now.leader.is_some());
    match timeout(election_time, elected).await {
        Ok(Some(_)) => CampaignOutcome::Led,
        Ok(None) | Err(_) => CampaignOutcome::NotElected,
    }
}

/// Whether the replica may stand, and a majority of its group responds.
pub(super) fn can_win(group: &Group, responsive: &[NodeId]) -> bool {
    // A replica whose removal is not committed may still be needed as a candidate.
    let is_voter = {
        let metrics = group.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        let effective = metrics.membership_config.voter_ids();
        let mut voters = effective.chain(metrics.committed_membership_config.voter_ids());
        voters.any(|voter| voter == group.node.get())
    };
    is_voter
        && !group.exclusion.holds()
        && group.is_running()
        && group.is_quorum(|voter| voter == group.node || responsive.contains(&voter))
}
