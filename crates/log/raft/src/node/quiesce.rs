//! Stops the timers of idle groups, and regularly confirms to their followers that the groups are idle.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use flotilla_types::{NodeId, RaftGroupId};
use futures::StreamExt;
use tokio::time::{Instant, MissedTickBehavior, interval, timeout};

use super::RaftNode;
use crate::group::{Group, QuietClaim, UNCONFIRMED_MAX};

/// Interval at which a node checks its groups.
const ROUND: Duration = Duration::from_millis(250);
/// Interval at which the claim that a group is idle is repeated.
const CLAIM_INTERVAL: Duration = Duration::from_secs(2);
/// Maximum number of claims in one message.
const CLAIMS_PER_MESSAGE: usize = 4_096;
/// Timeout for the response to a message with claims.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);
/// Number of groups that are made active at the same time.
const WAKING_MAX: usize = 64;

impl RaftNode {
    pub(super) fn start_quiescing(self: &Arc<Self>) {
        if let Some(idle_timeout) = self.config.quiesce_after() {
            self.spawn(run(Arc::downgrade(self), idle_timeout));
        }
    }
}

/// Runs until the node is dropped.
async fn run(node: Weak<RaftNode>, idle_timeout: Duration) {
    let mut rounds = interval(ROUND);
    rounds.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut watch = Watch {
        idle_timeout,
        idle_since: BTreeMap::new(),
        claimed_at: Instant::now(),
        settled_with: None,
    };
    loop {
        rounds.tick().await;
        let Some(node) = node.upgrade() else { return };
        watch.check_groups(&node).await;
    }
}

/// The observations of the previous rounds.
struct Watch {
    idle_timeout: Duration,
    /// The last entry of each idle group that this node leads, and the time since which it has been the last.
    idle_since: BTreeMap<RaftGroupId, (u64, Instant)>,
    /// When the claims of all idle groups were last repeated.
    claimed_at: Instant,
    /// The reachable peers of the last round, if it left nothing to do for idle groups. While they are the same, only the rounds
    /// that repeat the claims examine idle groups.
    settled_with: Option<Vec<NodeId>>,
}

/// A claim that is being sent.
struct Pending {
    group: Group,
    claim: QuietClaim,
    followers: Vec<NodeId>,
    /// The number of proposals when the group was found to be idle.
    proposals: u64,
}

impl Watch {
    async fn check_groups(&mut self, node: &RaftNode) {
        let claims_anew = self.claimed_at.elapsed() + ROUND / 2 >= CLAIM_INTERVAL;
        if claims_anew {
            self.claimed_at = Instant::now();
            let groups = &node.groups;
            self.idle_since.retain(|id, _| groups.get(*id).is_some());
        }
        let reachable = node.responsive_peers();
        let examines_idle = claims_anew || self.settled_with.as_ref() != Some(&reachable);
        if !examines_idle
            && node.activated.are_all_idle()
            && node.groups.get(RaftGroupId::METADATA).is_some()
        {
            return;
        }
        let mut pending = Vec::new();
        let mut waking = Vec::new();
        for replica in node
            .groups
            .select(|group| examines_idle || !group.is_quiet())
        {
            let group = replica.group();
            if group.id == RaftGroupId::METADATA {
                continue;
            }
            let proposals = group.proposals();
            let Some((claim, followers)) = group.quiet_claim(&reachable) else {
                self.idle_since.remove(&group.id);
                if group.is_quiet() {
                    if group.leading_term().is_some() {
                        // Without a majority, heartbeats change nothing. The pings show that the leader is not confirmed.
                        if group.is_majority(|voter| reachable.contains(&voter)) {
                            waking.push(group.clone());
                        }
                    } else if group.unconfirmed_for() > UNCONFIRMED_MAX {
                        group.wake();
                    }
                }
                continue;
            };
            let is_due = if group.is_quiet() {
                claims_anew
            } else {
                self.has_been_idle(&claim)
            };
            if is_due {
                pending.push(Pending {
                    group: group.clone(),
                    claim,
                    followers,
                    proposals,
                });
            }
        }
        waking.extend(claim_all(node, pending).await);
        self.settled_with = waking.is_empty().then_some(reachable);
        // The next claims must not wait, because only they reduce the load. A later round finds the remaining groups again.
        let _ = timeout(ROUND, wake_leaders(waking)).await;
    }

    fn has_been_idle(&mut self, claim: &QuietClaim) -> bool {
        let now = Instant::now();
        let (last, since) = self
            .idle_since
            .entry(claim.group)
            .or_insert((claim.last.index, now));
        if *last != claim.last.index {
            (*last, *since) = (claim.last.index, now);
        }
        now.duration_since(*since) >= self.idle_timeout
    }
}

/// Makes the groups idle whose followers agree. Returns the groups that are idle although some followers do not
/// agree.
async fn claim_all(node: &RaftNode, pending: Vec<Pending>) -> Vec<Group> {
    let mut by_peer: BTreeMap<NodeId, Vec<QuietClaim>> = BTreeMap::new();
    for one in &pending {
        for follower in &one.followers {
            by_peer
                .entry(*follower)
                .or_default()
                .push(one.claim.clone());
        }
    }
    let asking = by_peer
        .iter()
        .map(|(peer, claims)| send_claims(node, *peer, claims));
    let (mut refused, mut unconfirmed) = (BTreeSet::new(), BTreeSet::new());
    for objections in futures::future::join_all(asking).await {
        refused.extend(objections.refused);
        unconfirmed.extend(objections.unconfirmed);
    }
    let mut disputed = Vec::new();
    for one in pending {
        if refused.contains(&one.group.id) {
            disputed.extend(Some(one.group).filter(Group::is_quiet));
        } else if !unconfirmed.contains(&one.group.id) {
            one.group.quiesce_as_leader(one.proposals);
        }
    }
    disputed
}

/// The groups for which a peer has not agreed to the claim.
#[derive(Default)]
struct Objections {
    refused: Vec<RaftGroupId>,
    /// The peer has not responded. These groups stay as they are: it may be overloaded, and thousands of active groups
    /// would make that worse. The pings show whether it is down.
    unconfirmed: Vec<RaftGroupId>,
}

async fn send_claims(node: &RaftNode, peer: NodeId, claims: &[QuietClaim]) -> Objections {
    let mut objections = Objections::default();
    let Some(link) = node.links.get(peer) else {
        objections
            .refused
            .extend(claims.iter().map(|claim| claim.group));
        return objections;
    };
    for claims in claims.chunks(CLAIMS_PER_MESSAGE) {
        match link
            .claim_quiet(claims, node.extend(RESPONSE_TIMEOUT))
            .await
        {
            Ok(groups) => objections.refused.extend(groups),
            Err(error) => {
                tracing::debug!(%peer, %error, "a node did not respond to the claims about idle groups");
                objections
                    .unconfirmed
                    .extend(claims.iter().map(|claim| claim.group));
            }
        }
    }
    objections
}

pub(super) async fn wake_leaders(groups: Vec<Group>) {
    futures::stream::iter(groups)
        .for_each_concurrent(WAKING_MAX, async |group| group.wake_as_leader().await)
        .await;
}
