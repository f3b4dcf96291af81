//! The heartbeats and election timers of all active groups of a node, except the metadata group.
//!
//! With a timer for each group, a few thousand active groups use all processor time. Votes then arrive after their
//! timeout, every election is repeated, and no group becomes idle again. Therefore one task works in rounds, and starts
//! only as much as the node and its peers can finish:
//!
//! - It sends a limited number of heartbeats in each round. Leaders with new proposals are exempt from the limit.
//! - It gives a limited number of replicas a *turn*, during which their election timer runs. A replica gets in line
//!   when it has not heard a leader for a while and a majority of its group responds.
//!
//! A turn is only a permission. Raft decides whether the timeout has expired, and who wins.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use flotilla_types::{NodeId, RaftGroupId};
use tokio::time::{Instant, sleep_until};

use super::RaftNode;
use super::allowance::Allowance;
use crate::config::RaftConfig;
use crate::group::{Activated, Group, UNCONFIRMED_MAX};

const ROUNDS_PER_HEARTBEAT: u32 = 5;
/// A turn is mostly spent waiting, so there are more turns at a time than heartbeats in a round.
const TURNS_PER_HEARTBEAT: usize = 2;
/// With more active groups than this, the heartbeats of a running leader may be late.
const PUNCTUAL_GROUPS_MAX: usize = 100;
/// For each further active group, a follower waits this much longer for a leader whose node responds.
const GRACE_PER_GROUP: Duration = Duration::from_millis(10);

impl RaftNode {
    pub(super) fn start_timers(self: &Arc<Self>) {
        let timers = Timers {
            config: self.config.clone(),
            active: BTreeMap::new(),
            allowance: Allowance::default(),
        };
        let running = timers.run(Arc::downgrade(self), self.activated.clone());
        self.tasks.lock().spawn(running);
    }
}

struct Timers {
    config: RaftConfig,
    active: BTreeMap<RaftGroupId, Timer>,
    allowance: Allowance,
}

/// The timer of one active replica.
struct Timer {
    need: Need,
    /// When `need` is determined again.
    check_at: Instant,
    /// When the replica last sent a heartbeat or got a turn.
    served_at: Option<Instant>,
    /// The number of proposals at the last check.
    proposals: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Need {
    Nothing,
    Heartbeat,
    /// Groups that were in use come first.
    Turn {
        was_idle: bool,
    },
    HasTurn {
        until: Instant,
    },
}

/// What the checks of one round share.
struct Round<'a> {
    config: &'a RaftConfig,
    now: Instant,
    responsive: Vec<NodeId>,
    /// The peers that have not missed a ping.
    running: Vec<NodeId>,
    /// How much longer than usual a follower waits for a leader whose node responds.
    grace: Duration,
}

impl Timers {
    /// Runs until the node is dropped.
    async fn run(mut self, node: Weak<RaftNode>, activated: Arc<Activated>) {
        let period = self.config.ping_interval() / ROUNDS_PER_HEARTBEAT;
        let mut is_late = false;
        loop {
            if self.active.is_empty() {
                self.allowance = Allowance::default();
                activated.wait().await;
            }
            for id in activated.take() {
                self.active.entry(id).or_insert_with(Timer::new);
            }
            let Some(node) = node.upgrade() else { return };
            self.check_groups(&node);
            let has_backlog = self.send_heartbeats(&node) | self.give_turns(&node);
            let is_overloaded = is_late || self.has_slow_peer(&node);
            self.allowance.adapt(is_overloaded, has_backlog);
            drop(node);
            let next = Instant::now() + period;
            sleep_until(next).await;
            is_late = next.elapsed() > period / 2;
        }
    }

    fn check_groups(&mut self, node: &RaftNode) {
        let surplus = self.active.len().saturating_sub(PUNCTUAL_GROUPS_MAX);
        let round = Round {
            config: &self.config,
            now: Instant::now(),
            responsive: node.responsive_peers(),
            running: node.peers_where(|link| link.is_responding(self.config.silence_timeout())),
            grace: GRACE_PER_GROUP * surplus as u32,
        };
        self.active.retain(|id, timer| {
            if round.now < timer.check_at {
                return true;
            }
            let Some(replica) = node.groups.get(*id) else {
                return false;
            };
            let group = replica.group();
            let is_active = !group.is_quiet();
            if is_active {
                timer.check(group, &round);
            }
            group.set_ticking(is_active && matches!(timer.need, Need::HasTurn { .. }));
            is_active
        });
    }

    /// Returns whether some leaders must wait.
    fn send_heartbeats(&mut self, node: &RaftNode) -> bool {
        let timers = self.active.iter_mut();
        let mut due: Vec<_> = timers
            .filter(|(_, timer)| timer.need == Need::Heartbeat)
            .collect();
        let has_backlog = keep_first(&mut due, self.allowance.get(), |(_, timer)| timer.served_at);
        let now = Instant::now();
        for (id, timer) in due {
            if let Some(replica) = node.groups.get(*id) {
                timer.send_heartbeat(replica.group(), now, &self.config);
            }
        }
        has_backlog
    }

    /// Returns whether some replicas must wait.
    fn give_turns(&mut self, node: &RaftNode) -> bool {
        let mut free = TURNS_PER_HEARTBEAT * self.allowance.get();
        let mut waiting = Vec::new();
        for (id, timer) in &mut self.active {
            match timer.need {
                Need::Turn { was_idle } => {
                    waiting.push((
                        (timer.served_at, was_idle, scatter(*id, node.node)),
                        *id,
                        timer,
                    ));
                }
                Need::HasTurn { .. } => free = free.saturating_sub(1),
                Need::Nothing | Need::Heartbeat => {}
            }
        }
        let has_backlog = keep_first(&mut waiting, free, |(rank, ..)| *rank);
        let now = Instant::now();
        for (_, id, timer) in waiting {
            // Long enough for a lease and an election timeout.
            let until = now + self.config.leadership_doubt();
            (timer.need, timer.served_at) = (Need::HasTurn { until }, Some(now));
            timer.check_at = now;
            if let Some(replica) = node.groups.get(id) {
                replica.group().set_ticking(true);
            }
        }
        has_backlog
    }

    /// Whether a peer responds to pings, but late.
    fn has_slow_peer(&self, node: &RaftNode) -> bool {
        let (usual, longest) = (
            2 * self.config.ping_interval(),
            self.config.silence_timeout(),
        );
        let slow =
            node.peers_where(|link| link.is_responding(longest) && !link.is_responding(usual));
        !slow.is_empty()
    }
}

impl Timer {
    fn new() -> Self {
        Self {
            need: Need::Nothing,
            check_at: Instant::now(),
            served_at: None,
            proposals: 0,
        }
    }

    fn check(&mut self, group: &Group, round: &Round<'_>) {
        self.check_at = round.now + round.config.ping_interval();
        if group.leading_term().is_some() {
            self.need = Need::Heartbeat;
            // A leader refuses proposals when its lease has expired.
            if std::mem::replace(&mut self.proposals, group.proposals()) != self.proposals {
                self.send_heartbeat(group, round.now, round.config);
            }
            return;
        }
        let heard_at = group.activity.heard_at();
        self.need = match (election_due(group, round), self.need) {
            (None, _) => Need::Nothing,
            (Some(due), _) if due > round.now => {
                self.check_at = self.check_at.min(due);
                Need::Nothing
            }
            (Some(_), Need::HasTurn { until }) if round.now < until => {
                self.check_at = round.now;
                Need::HasTurn { until }
            }
            (Some(_), _) => Need::Turn {
                was_idle: heard_at + UNCONFIRMED_MAX < round.now,
            },
        };
    }

    fn send_heartbeat(&mut self, group: &Group, now: Instant, config: &RaftConfig) {
        group.send_heartbeat();
        (self.need, self.served_at) = (Need::Nothing, Some(now));
        self.check_at = now + config.ping_interval();
    }
}

/// When a replica that does not lead needs a turn. Normally, this is before its election timeout expires. `None` if it
/// cannot win.
fn election_due(group: &Group, round: &Round<'_>) -> Option<Instant> {
    let heard_at = group.activity.heard_at();
    let lease = Duration::from_millis(round.config.election_max_ms);
    let silence = match group.leadership().leader {
        Some(leader) if round.running.contains(&leader) => lease + round.grace,
        Some(_) => lease,
        None => Duration::from_millis(round.config.election_min_ms) * 2 / 3,
    };
    if group.voters() == [group.node] {
        return Some(heard_at.min(round.now));
    }
    // A replica whose removal is not committed may still be needed as a candidate, so it need not be among the voters.
    let has_majority = |voters: &BTreeSet<u64>| {
        let ids = voters.iter().map(|id| NodeId::new(*id));
        let present = ids.filter(|id| *id == group.node || round.responsive.contains(id));
        2 * present.count() > voters.len()
    };
    let membership = group.effective_membership();
    let quorums = membership.get_joint_config();
    let can_win =
        !group.exclusion.holds() && !quorums.is_empty() && quorums.iter().all(has_majority);
    can_win.then_some(heard_at + silence)
}

/// Keeps the `count` items with the least keys. Returns whether there were more.
fn keep_first<T, K: Ord>(items: &mut Vec<T>, count: usize, key: impl FnMut(&T) -> K) -> bool {
    let has_more = items.len() > count;
    if has_more {
        items.select_nth_unstable_by_key(count, key);
        items.truncate(count);
    }
    has_more
}

/// An order of the groups that differs from node to node, so that two replicas rarely stand at the same time.
fn scatter(group: RaftGroupId, node: NodeId) -> u64 {
    const GOLDEN_RATIO: u64 = 0x9e37_79b9_7f4a_7c15;
    let sum = u64::from(group.get()).wrapping_add(node.get());
    sum.wrapping_mul(GOLDEN_RATIO)
}
