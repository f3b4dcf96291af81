//! The heartbeats and elections of all active groups of a node.
//!
//! With a timer for each group, a few thousand active groups use all processor time. Votes then arrive after their
//! timeout, every election is repeated, and no group becomes idle again. Therefore one task works in rounds, and starts
//! only as much as the node and its peers can finish:
//!
//! - It sends a limited number of heartbeats in each round. Leaders with new proposals are exempt from the limit.
//! - It runs a limited number of campaigns at a time. A replica gets in line when it has lost its leader.
//!
//! The metadata group is exempt from both limits.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use flotilla_net::essential;
use flotilla_types::RaftGroupId;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};

use super::RaftNode;
use super::allowance::Allowance;
use super::campaign::{self, CampaignOutcome};
use super::pauses::Pauses;
use super::round_clock::RoundClock;
use super::timer::{Need, Round, Timer};
use crate::config::RaftConfig;
use crate::group::{Activated, scatter};

const ROUNDS_PER_HEARTBEAT: u32 = 5;
/// A campaign is mostly spent waiting, so there are more campaigns at a time than heartbeats in a round.
const CAMPAIGNS_PER_HEARTBEAT: usize = 2;
/// An urgent round waits for this fraction of the usual time, so that it serves many groups.
const URGENT_DIVISOR: u32 = 15;

impl RaftNode {
    pub(super) fn start_timers(self: &Arc<Self>) {
        let timers = Timers {
            config: self.config.clone(),
            active: BTreeMap::new(),
            allowance: Allowance::default(),
            clock: RoundClock::new(Instant::now(), self.config.ping_interval()),
            campaigns: JoinSet::new(),
        };
        let running = timers.run(Arc::downgrade(self), self.activated.clone());
        self.spawn(running);
    }
}

struct Timers {
    config: RaftConfig,
    active: BTreeMap<RaftGroupId, Timer>,
    allowance: Allowance,
    clock: RoundClock,
    /// They end with the timers.
    campaigns: JoinSet<(RaftGroupId, CampaignOutcome)>,
}

impl Timers {
    /// Runs until the node is dropped.
    async fn run(mut self, node: Weak<RaftNode>, activated: Arc<Activated>) {
        let period = self.config.ping_interval() / ROUNDS_PER_HEARTBEAT;
        let mut pauses = Pauses::new();
        let mut is_late = false;
        loop {
            let Some(node) = node.upgrade() else { return };
            for id in activated.take() {
                self.active.entry(id).or_insert_with(Timer::new).check_at = Instant::now();
            }
            self.end_campaigns();
            self.check_groups(&node);
            activated.set_count(self.active.len());
            let has_backlog = self.send_heartbeats(&node) | self.start_campaigns(&node);
            let is_overloaded = is_late || self.has_slow_peer(&node);
            self.allowance.adapt(is_overloaded, has_backlog);
            drop(node);
            let mut next = Instant::now() + period;
            if !has_backlog && self.campaigns.is_empty() {
                let due = self.active.values().map(|timer| timer.check_at).min();
                next =
                    next.max(due.unwrap_or_else(|| Instant::now() + self.config.ping_interval()));
            }
            tokio::select! {
                biased;
                () = sleep_until(next) => {}
                () = activated.wait_urgent() => sleep(period / URGENT_DIVISOR).await,
            }
            pauses.note_delay(next.elapsed());
            is_late = next.elapsed() > period / 2;
        }
    }

    fn end_campaigns(&mut self) {
        while let Some(ended) = self.campaigns.try_join_next() {
            if let Ok((id, outcome)) = ended
                && let Some(timer) = self.active.get_mut(&id)
            {
                timer.end_campaign(outcome, &self.config);
            }
        }
    }

    fn check_groups(&mut self, node: &RaftNode) {
        node.note_write_delays();
        let round = Round::new(node, self.active.len(), &mut self.clock);
        self.active.retain(|id, timer| {
            if round.now < timer.check_at || timer.need == Need::Campaigning {
                return true;
            }
            let Some(replica) = node.groups.get(*id) else {
                return false;
            };
            let is_active = !replica.group().is_quiet();
            if is_active {
                timer.check(replica.group(), &round);
            }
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
        for (id, timer) in due {
            if let Some(replica) = node.groups.get(*id) {
                timer.send_heartbeat(replica.group());
            }
        }
        has_backlog
    }

    /// Returns whether some replicas must wait.
    fn start_campaigns(&mut self, node: &RaftNode) -> bool {
        let allowed = CAMPAIGNS_PER_HEARTBEAT * self.allowance.get();
        let mut free = allowed.saturating_sub(self.campaigns.len());
        let mut waiting = Vec::new();
        for (id, timer) in &mut self.active {
            if let Need::Campaign { was_idle } = timer.need {
                let is_metadata = *id == RaftGroupId::METADATA;
                free += usize::from(is_metadata);
                let turn = (timer.served_at, was_idle, scatter(*id, node.node));
                waiting.push(((!is_metadata, turn), *id, timer));
            }
        }
        let has_backlog = keep_first(&mut waiting, free, |(rank, ..)| *rank);
        if waiting.is_empty() {
            return has_backlog;
        }
        let round = Round::new(node, 0, &mut self.clock);
        for (_, id, timer) in waiting {
            let Some(replica) = node.groups.get(id) else {
                continue;
            };
            let group = replica.group().clone();
            // The group may have found a leader since its last check.
            if group.is_quiet() || group.has_working_leader(|peer| round.is_running(peer)) {
                timer.need = Need::Nothing;
                continue;
            }
            let campaign = campaign::run(group, node.links.clone(), timer.begin_campaign());
            self.campaigns
                .spawn(essential(async move { (id, campaign.await) }));
        }
        has_backlog
    }

    /// Whether a peer responds to pings, but late.
    fn has_slow_peer(&self, node: &RaftNode) -> bool {
        let usual = 2 * self.config.ping_interval();
        let longest = self.config.silence_timeout();
        let slow =
            node.peers_where(|link| link.is_responding(longest) && !link.is_responding(usual));
        !slow.is_empty()
    }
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
