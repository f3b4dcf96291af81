//! Transfers leadership to the preferred leaders, so that the load is distributed again after nodes were down.
//!
//! Each node transfers only the leadership that it holds itself, so two nodes never act on the same partition.
//! It transfers one partition at a time, and only to a node that has been up for a while, whose disk keeps up,
//! and whose replica is almost caught up. A draining node does not wait for that time to pass.
//!
//! The progress topic of a queue is led by the node that delivers the queue, which saves each settlement a round trip.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use flotilla_state::metadata::{LeaderTransfer, MetadataState, NodeDuty, Partition};
use flotilla_types::{JobName, NodeId, RaftGroupId, TopicName};
use tokio::time::{Instant, MissedTickBehavior, interval, sleep};

use crate::controllers::led::Led;
use crate::controllers::queue_owners::{belongs_to_queue, owning_node};
use crate::core::node::Node;

/// Timeout for one transfer. Writes to the partition wait meanwhile.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(2);

/// How long transfers wait for the acknowledgements of share consumers: half of the default lease.
const ACKNOWLEDGEMENT_TIMEOUT: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Runs until the node stops.
pub(crate) async fn run(node: Arc<Node>) {
    let Some(every) = node.config.leader_balance() else {
        return;
    };
    let mut ticks = interval(every);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut stability = Stability::default();
    loop {
        tokio::select! {
            () = node.stop.cancelled() => return,
            _ = ticks.tick() => {}
        }
        stability.observe(node.raft.able_peers(), Instant::now());
        let uptime_min = match node.state().duty(node.id) {
            Some(NodeDuty::Draining) => Duration::ZERO,
            _ => node.config.leader_uptime_min(),
        };
        let stable = stability.stable(uptime_min, Instant::now());
        tokio::select! {
            () = node.stop.cancelled() => return,
            () = transfer_all(&node, &stable) => {}
        }
    }
}

/// Since when each peer has been continuously reachable, with a disk that keeps up.
#[derive(Default)]
struct Stability {
    since: BTreeMap<NodeId, Instant>,
}

impl Stability {
    fn observe(&mut self, connected: Vec<NodeId>, now: Instant) {
        self.since.retain(|node, _| connected.contains(node));
        for node in connected {
            self.since.entry(node).or_insert(now);
        }
    }

    fn stable(&self, uptime_min: Duration, now: Instant) -> BTreeSet<NodeId> {
        let stable = self.since.iter();
        stable
            .filter(|(_, since)| now.duration_since(**since) >= uptime_min)
            .map(|(node, _)| *node)
            .collect()
    }
}

async fn transfer_all(node: &Node, stable: &BTreeSet<NodeId>) {
    let mut planned = transfers(node, stable);
    planned.retain(|transfer| {
        Led::here(node, transfer.raft_group).is_some_and(|led| is_ready(&led, transfer.to))
    });
    let groups: BTreeSet<_> = planned.iter().map(|transfer| transfer.raft_group).collect();
    let _moving = node.leader_pins.moving.mark(groups.clone());
    let deadline = Instant::now() + ACKNOWLEDGEMENT_TIMEOUT;
    while node.leader_pins.held.has_any(&groups) && Instant::now() < deadline {
        sleep(POLL_INTERVAL).await;
    }
    for LeaderTransfer { raft_group, to, .. } in planned {
        let Some(led) = Led::here(node, raft_group) else {
            continue;
        };
        if !is_ready(&led, to) {
            continue;
        }
        if !led.transfer_leader(to, TRANSFER_TIMEOUT).await {
            tracing::debug!(group = %raft_group, %to, "leadership transfer failed; it will be retried");
            return;
        }
        tracing::debug!(group = %raft_group, %to, "transferred leadership to the preferred replica");
    }
}

/// The partitions that this node leads and others should lead.
fn transfers(node: &Node, stable: &BTreeSet<NodeId>) -> Vec<LeaderTransfer> {
    let state = node.state();
    let mut led: BTreeMap<RaftGroupId, NodeId> = state
        .placements()
        .filter(|placed| Led::here(node, placed.raft_group).is_some())
        .map(|placed| (placed.raft_group, node.id))
        .collect();
    let mut transfers = Vec::new();
    for topic in state
        .topics()
        .filter(|topic| belongs_to_queue(&state, topic.name.as_str()))
    {
        for placed in &topic.partitions {
            let raft_group = placed.raft_group;
            if let Some(from) = led.remove(&raft_group)
                && let Some(delivering) = delivering_node(node, &topic.name)
                && let to = progress_leader(&state, placed, delivering)
                && stable.contains(&to)
            {
                transfers.push(LeaderTransfer {
                    raft_group,
                    from,
                    to,
                });
            }
        }
    }
    transfers.extend(state.leader_transfers(&led, stable));
    transfers
}

fn progress_leader(state: &MetadataState, progress: &Partition, delivering: NodeId) -> NodeId {
    if progress.replicas.contains(&delivering) && state.active_nodes().any(|id| id == delivering) {
        delivering
    } else {
        progress.preferred_leader()
    }
}

/// `None` also if this node has no replica of the coordinator. The leadership then stays where it is.
fn delivering_node(node: &Node, progress: &TopicName) -> Option<NodeId> {
    let job = JobName::parse(progress.as_str()).ok()?;
    let group = node.state().coordinator_of(job.as_str())?.raft_group;
    node.raft
        .coordinator(group)?
        .look(|state| owning_node(state, &job))
}

fn is_ready(led: &Led, to: NodeId) -> bool {
    let mut progress = led.progress().into_iter();
    progress.any(|replica| replica.node == to && replica.is_voter && replica.has_caught_up())
}

#[cfg(test)]
mod tests {
    use super::*;

    const UPTIME_MIN: Duration = Duration::from_secs(10);

    #[test]
    fn node_is_stable_after_continuous_uptime() {
        let node = NodeId::new(2);
        let start = Instant::now();
        let mut stability = Stability::default();
        stability.observe(vec![node], start);
        assert!(
            stability
                .stable(UPTIME_MIN, start + UPTIME_MIN / 2)
                .is_empty()
        );

        stability.observe(Vec::new(), start + UPTIME_MIN / 2);
        stability.observe(vec![node], start + UPTIME_MIN);
        let stable = stability.stable(UPTIME_MIN, start + UPTIME_MIN + UPTIME_MIN / 2);
        assert!(stable.is_empty(), "it went away in between");
        let stable = stability.stable(UPTIME_MIN, start + 2 * UPTIME_MIN);
        assert_eq!(stable, BTreeSet::from([node]));
    }
}
