//! Replaces the leaders on a node that hangs or has lost power, and so has not closed its connections.
//!
//! By its timers, a follower waits for the lease of its leader to end, and then for a random election timeout. If the whole node
//! of the leader is silent, that second wait is needless: the followers stand for election in an order that they all know.
//!
//! This does not depose a working leader. A candidate begins with a pre-vote, which it and every other replica refuse while
//! they have heard of the leader within its lease. A node that was stalled itself leaves the election to the timers.

use std::sync::Weak;
use std::time::Duration;

use flotilla_types::NodeId;
use tokio::time::{Instant, sleep};

use super::RaftNode;
use crate::config::RaftConfig;
use crate::group::Group;

/// Number of times that a candidate stands. The first may lack entries that others have, or ask before their leases have ended.
const TURNS: u32 = 6;
/// Maximum number of groups in which this node stands at once. Active groups come first. The timers pace the others.
const CANDIDACIES_MAX: usize = 128;

pub(super) async fn until_silent(node: &RaftNode, peer: NodeId) {
    let timeout = suspicion_timeout(&node.config);
    let silence = || node.links.get(peer).and_then(|link| link.silent_for());
    loop {
        let left = timeout.saturating_sub(silence().unwrap_or_default());
        if !left.is_zero() {
            sleep(left).await;
            continue;
        }
        // This node may have been stalled, and have a response that it has not read yet.
        sleep(node.config.ping_interval()).await;
        if silence() >= Some(timeout) {
            return;
        }
    }
}

/// After this time without a response to a ping, the leases of all leaders on a silent node have ended.
fn suspicion_timeout(config: &RaftConfig) -> Duration {
    config.silence_timeout() + config.ping_interval()
}

/// Runs until the node is dropped. Each candidate has the time of one ping for its election.
pub(super) async fn replace_silent_leaders(node: Weak<RaftNode>, config: RaftConfig) {
    let (turn, timeout) = (config.ping_interval(), suspicion_timeout(&config));
    let (mut looked_at, mut stalled_at) = (Instant::now(), Instant::now());
    loop {
        sleep(turn / 2).await;
        let Some(node) = node.upgrade() else { return };
        let now = Instant::now();
        let elapsed = now - std::mem::replace(&mut looked_at, now);
        if elapsed > 2 * turn {
            stalled_at = now;
        }
        if now < stalled_at + timeout {
            continue;
        }
        for link in node.links.all() {
            let Some(silence) = link.silent_for() else {
                continue;
            };
            let has_begun = |number: &u32| {
                let begin = timeout + *number * turn;
                begin <= silence && silence < begin + elapsed
            };
            if let Some(number) = (0..TURNS).rfind(has_begun) {
                let mut next = node.groups.all();
                next.retain(|replica| is_next(replica.group(), link.peer, number));
                next.sort_by_key(|replica| replica.group().is_quiet());
                for replica in next.iter().take(CANDIDACIES_MAX) {
                    stand(replica.group()).await;
                }
            }
        }
    }
}

/// The group number determines the order of the candidates, so that the new leaders are distributed.
fn is_next(group: &Group, silent: NodeId, turn: u32) -> bool {
    if group.leadership().leader != Some(silent) || group.exclusion.holds() {
        return false;
    }
    let mut candidates = group.voters();
    candidates.retain(|voter| *voter != silent);
    let rank = (group.id.get() as usize + turn as usize) % candidates.len().max(1);
    candidates.get(rank) == Some(&group.node)
}

async fn stand(group: &Group) {
    group.wake();
    let with_pre_vote = true;
    // An error means that the group has stopped.
    let _ = group.raft.trigger().elect(with_pre_vote).await;
}
