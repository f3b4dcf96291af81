//! The timer of one active replica. It determines whether the replica needs a heartbeat or a campaign. The rules for a replica that
//! does not lead are in [`vacancy`](super::vacancy).

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_types::{Defect, LeaderEpoch, NodeId, RaftGroupId, Term};
use tokio::time::Instant;

use super::RaftNode;
use super::campaign::{CampaignOutcome, Failures, can_win};
use super::progress_watch::ProgressWatch;
use super::round_clock::RoundClock;
use super::vacancy::{Contact, Patience, Vacancy};
use crate::config::RaftConfig;
use crate::group::Group;

/// With more active groups than this, the heartbeats of a running leader may be late.
const PUNCTUAL_GROUPS_MAX: usize = 100;
/// For each further active group, a follower waits this much longer for a leader whose node responds.
const GRACE_PER_GROUP: Duration = Duration::from_millis(10);
const GRACE_MAX: Duration = Duration::from_secs(40);

pub(super) struct Timer {
    pub(super) need: Need,
    /// When `need` is determined again.
    pub(super) check_at: Instant,
    /// When the replica last sent a heartbeat or began a campaign.
    pub(super) served_at: Option<Instant>,
    /// The number of proposals at the last check.
    proposals: u64,
    /// The last leadership of this node, until its requests have been answered.
    leadership: Option<ProgressWatch>,
    /// The term at the last check.
    epoch: Option<LeaderEpoch>,
    vacancy: Vacancy,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Need {
    Nothing,
    Heartbeat,
    /// Groups that were in use come first.
    Campaign {
        was_idle: bool,
    },
    Campaigning,
}

/// What the checks of one round share.
pub(super) struct Round {
    pub(super) now: Instant,
    responsive: Vec<NodeId>,
    /// The peers that have not missed their pings.
    running: Vec<NodeId>,
    /// When each peer last responded to a ping.
    reached_at: BTreeMap<NodeId, Instant>,
    /// How much longer than usual a follower waits for a leader whose node responds.
    grace: Duration,
    /// Until then, a leader may seem silent only because this node was paused.
    caught_up_at: Instant,
}

impl Round {
    pub(super) fn new(node: &RaftNode, active_groups: usize, clock: &mut RoundClock) -> Self {
        let now = Instant::now();
        let links = node.links.all().into_iter();
        Self {
            now,
            caught_up_at: clock.note_round(now),
            responsive: node.responsive_peers(),
            running: node.peers_where(|link| link.is_responding(node.config.silence_timeout())),
            reached_at: links.map(|link| (link.peer, link.reached_at())).collect(),
            grace: GRACE_MAX
                .min(GRACE_PER_GROUP * active_groups.saturating_sub(PUNCTUAL_GROUPS_MAX) as u32),
        }
    }

    pub(super) fn is_running(&self, peer: NodeId) -> bool {
        self.running.contains(&peer)
    }
}

impl Timer {
    pub(super) fn new() -> Self {
        Self {
            need: Need::Nothing,
            check_at: Instant::now(),
            served_at: None,
            proposals: 0,
            leadership: None,
            epoch: None,
            vacancy: Vacancy::default(),
        }
    }

    pub(super) fn check(&mut self, group: &Group, round: &Round) {
        self.check_at = round.now + group.timing.config.ping_interval();
        self.need = Need::Nothing;
        if let Some(term) = group.leading_term() {
            self.check_leader(group, term, round);
            return;
        }
        // The successor commits the last entries, or removes them. If it cannot reach this node, their requests must not wait.
        let is_over = |watch: &mut ProgressWatch| watch.checked_at.elapsed() > group.lease();
        if let Some(watch) = self.leadership.take_if(is_over) {
            group.resign(watch.term);
        }
        group.finish_resignation();
        match self.campaign_due(group, round) {
            Some(due) if due > round.now => self.check_at = self.check_at.min(due),
            Some(_) => {
                let since = self.vacancy.since().unwrap_or(round.now);
                let was_idle = group.election.heard_at() + 2 * group.lease() < since;
                self.need = Need::Campaign { was_idle };
            }
            None => {}
        }
    }

    pub(super) fn send_heartbeat(&mut self, group: &Group) {
        group.send_heartbeat();
        let now = Instant::now();
        self.need = Need::Nothing;
        self.served_at = Some(now);
        self.check_at = now + group.timing.config.ping_interval();
    }

    /// Returns the failures so far.
    pub(super) fn begin_campaign(&mut self) -> Failures {
        self.need = Need::Campaigning;
        self.served_at = Some(Instant::now());
        self.vacancy.failures()
    }

    pub(super) fn end_campaign(&mut self, outcome: CampaignOutcome, config: &RaftConfig) {
        let now = Instant::now();
        self.vacancy
            .note_campaign(outcome, now, config.ping_interval());
        self.need = Need::Nothing;
        self.check_at = now;
    }

    fn check_leader(&mut self, group: &Group, term: Term, round: &Round) {
        self.vacancy.note_leader();
        self.leadership.take_if(|watch| watch.term != term);
        let watch = self
            .leadership
            .get_or_insert_with(|| ProgressWatch::new(term));
        watch.check(group, &round.responsive);
        // The heartbeats would keep the followers that they reach from joining a majority.
        if !group.is_majority(|voter| round.responsive.contains(&voter)) {
            group.expect_confirmation();
            return;
        }
        // A leader refuses proposals when its lease has expired.
        let has_proposals =
            std::mem::replace(&mut self.proposals, group.proposals()) != self.proposals;
        if group.id == RaftGroupId::METADATA {
            return self.send_heartbeat(group);
        }
        if group.was_just_confirmed(|peer| round.is_running(peer)) {
            return;
        }
        if has_proposals {
            self.send_heartbeat(group);
        } else {
            self.need = Need::Heartbeat;
        }
    }

    /// When a replica that does not lead may need a campaign. `None` if it cannot win.
    fn campaign_due(&mut self, group: &Group, round: &Round) -> Option<Instant> {
        let epoch = Some(group.leadership().epoch);
        let is_new_term = std::mem::replace(&mut self.epoch, epoch) != epoch;
        // Openraft also starts elections: for a new group, and after a transfer.
        if is_new_term && group.is_candidate() && !self.vacancy.has_campaigned() {
            group.postpone_candidacy(group.lease());
        }
        let is_needed = group.election.take_need();
        let lost_at = contact(group, round).lost_at(patience(group, round));
        if lost_at > round.now && !is_needed {
            if group.leadership().leader.is_some() {
                self.vacancy.note_leader();
            } else {
                self.vacancy.note_election();
            }
            return Some(lost_at);
        }
        if !can_win(group, &round.responsive) {
            return None;
        }
        let noticed_at = if Defect::BlameLeaderForPause.is_planted() {
            round.now
        } else {
            round.now.max(round.caught_up_at)
        };
        let since = self.vacancy.begin(noticed_at);
        let turn = if is_needed {
            round.now
        } else {
            since + group.timing.config.ping_interval() * rank(group, round)
        };
        Some(turn)
            .max(self.vacancy.retry_at())
            .max(group.postponed_until())
    }
}

fn contact(group: &Group, round: &Round) -> Contact {
    let heard_at = group.election.heard_at();
    let leader = match group.leadership().leader {
        None if group.is_only_voter() => return Contact::Vacant { since: round.now },
        None => return Contact::NoLeader { heard_at },
        Some(_) if group.is_vacated() => return Contact::Vacant { since: round.now },
        Some(_) if Defect::KeepStarvedLeader.is_planted() => {
            return Contact::Silent { since: round.now };
        }
        Some(leader) => leader,
    };
    if round.is_running(leader) && group.id != RaftGroupId::METADATA {
        return Contact::NodeResponds { heard_at };
    }
    // A leader is of no use to the clients of this node if only its own connections work.
    let since = match round.reached_at.get(&leader) {
        Some(reached_at) if !Defect::FollowUnreachable.is_planted() => heard_at.min(*reached_at),
        _ => heard_at,
    };
    Contact::Silent { since }
}

fn patience(group: &Group, round: &Round) -> Patience {
    let config = &group.timing.config;
    Patience {
        election: Duration::from_millis(config.election_min_ms),
        lease: group.lease(),
        grace: config.heartbeat_pause() + round.grace,
    }
}

/// The position of this replica among the candidates. It depends on the group, so that the new leaders are distributed.
fn rank(group: &Group, round: &Round) -> u32 {
    let leader = group.leadership().leader;
    let mut candidates = group.voters();
    candidates.retain(|voter| {
        *voter == group.node || (Some(*voter) != leader && round.is_running(*voter))
    });
    let first = group.id.get() as usize % candidates.len().max(1);
    candidates.rotate_left(first);
    let position = candidates.iter().position(|voter| *voter == group.node);
    position.unwrap_or(candidates.len()) as u32
}
