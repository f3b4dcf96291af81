//! The state of all partitions, collected from their leaders.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use flotilla_protocol::v1;
use flotilla_raft::Partition;
use flotilla_state::metadata::{self, MetadataState};
use flotilla_types::{NodeId, Offset, PartitionId, RaftGroupId, TopicId};
use futures::StreamExt;
use futures::future::join_all;
use tokio::task::unconstrained;
use tokio::time::{Instant, timeout_at};

use super::service::leader_message;
use crate::core::majority;
use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::core::peers::call_peer;

/// Timeout for another node to report its state.
const ASK_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout for new leaders to apply their logs. It is for all partitions together.
const SETTLE_TIMEOUT: Duration = Duration::from_millis(250);
/// Maximum number of partitions that are examined concurrently.
const CONCURRENT_MAX: usize = 64;

/// Returns the state of every partition, sorted by topic name and index, and the metadata that determines
/// the placement. Other nodes may have older or newer metadata, so they are asked only for the state of
/// their replicas. Values that only an unreachable node knows are absent.
pub(crate) async fn all_statuses(node: &Node) -> (Arc<MetadataState>, Vec<v1::PartitionStatus>) {
    let peers = node.raft.connected_peers();
    let responses = join_all(peers.iter().map(|peer| ask_for_statuses(node, *peer))).await;
    let responses = peers.into_iter().zip(responses);
    let mut reports: BTreeMap<_, _> = responses
        .filter_map(|(peer, report)| Some((peer, report?)))
        .collect();
    reports.insert(node.id, own_statuses(node).await);
    let state = node.state();
    let mut statuses = placed_statuses(&state);
    for status in without_disowned_leaders(reports) {
        if let Some(known) = statuses.get_mut(&(status.topic.clone(), status.index)) {
            merge(known, status);
        }
    }
    (state, statuses.into_values().collect())
}

/// The partitions of which this node has a replica, according to its metadata.
pub(crate) async fn own_statuses(node: &Node) -> Vec<v1::PartitionStatus> {
    let state = node.state();
    let deadline = Instant::now() + SETTLE_TIMEOUT;
    let here = state.partitions_on(node.id).filter_map(|(id, placed)| {
        let partition = node.raft.partition(placed.raft_group)?;
        let status = placed_status(&state, id, placed)?;
        Some(replica_status(node, partition, id.topic, status, deadline))
    });
    let described = futures::stream::iter(here.collect::<Vec<_>>());
    described.buffered(CONCURRENT_MAX).collect().await
}

/// The leader of the metadata group, if it has been confirmed.
pub(crate) fn confirmed_metadata_leader(node: &Node) -> Option<v1::PartitionLeader> {
    let leadership = node.raft.confirmed_leadership(RaftGroupId::METADATA);
    leadership.and_then(leader_message)
}

async fn replica_status(
    node: &Node,
    partition: Partition,
    topic: TopicId,
    mut status: v1::PartitionStatus,
    deadline: Instant,
) -> v1::PartitionStatus {
    let leadership = node.raft.confirmed_leadership(partition.raft_group());
    status.leader = leadership.and_then(leader_message);
    let lacks_majority = majority::missing(node, partition.raft_group()).is_some();
    if !partition.is_leader() && !lacks_majority {
        return status;
    }
    if lacks_majority || is_settled(&partition, deadline).await {
        let log_start = node.log_start(&partition, topic).await;
        status.log_start = log_start.ok().map(Offset::get);
        status.high_watermark = Some(partition.high_watermark().get());
    }
    status.stored_bytes = Some(partition.stored_bytes());
    status.compaction = compaction_status(node, &partition, topic);
    if !partition.is_leader() {
        // Without a majority, the offsets are those of this copy.
        return status;
    }
    let progress = partition.progress();
    for replica in &mut status.replicas {
        let known = progress
            .iter()
            .find(|known| known.node.get() == replica.node_id);
        (replica.lag_entries, replica.is_voter) = if replica.node_id == node.id.get() {
            (Some(0), Some(true))
        } else {
            (
                known.and_then(|known| known.entries_behind),
                Some(known.is_some_and(|known| known.is_voter)),
            )
        };
    }
    status
}

/// Whether the leader has applied all acknowledged records. Until then, its offsets are outdated.
async fn is_settled(partition: &Partition, deadline: Instant) -> bool {
    // After the deadline, yielding to the scheduler would count as a timeout.
    let settled = unconstrained(partition.wait_settled());
    matches!(timeout_at(deadline, settled).await, Ok(Ok(())))
}

fn compaction_status(
    node: &Node,
    partition: &Partition,
    topic: TopicId,
) -> Option<v1::CompactionStatus> {
    let state = node.state();
    let config = &state.topic(topic)?.config;
    let size = partition.cleanable();
    let last = partition.compacted();
    config
        .cleanup_policy
        .compacts()
        .then(|| v1::CompactionStatus {
            bytes: size.bytes,
            new_bytes: size.new_bytes,
            ended_at_ms: last.map(|last| last.finished_at.as_millis()),
            removed_bytes: last.map_or(0, |last| last.removed_bytes()),
        })
}

/// A follower that cannot elect another leader still names the last one, even if that node has lost its replica or its
/// majority. So a leader that has reported must name itself.
fn without_disowned_leaders(
    reports: BTreeMap<NodeId, Vec<v1::PartitionStatus>>,
) -> impl Iterator<Item = v1::PartitionStatus> {
    let led_by = |node: &NodeId, report: &[v1::PartitionStatus]| -> BTreeSet<_> {
        let leads = |status: &&v1::PartitionStatus| {
            status
                .leader
                .is_some_and(|leader| leader.node_id == node.get())
        };
        report
            .iter()
            .filter(leads)
            .map(|status| status.raft_group)
            .collect()
    };
    let led: BTreeMap<_, _> = (reports.iter())
        .map(|(node, report)| (node.get(), led_by(node, report)))
        .collect();
    reports.into_values().flatten().map(move |mut status| {
        let group = status.raft_group;
        status.leader.take_if(|leader| {
            let led = led.get(&leader.node_id);
            led.is_some_and(|groups| !groups.contains(&group))
        });
        status
    })
}

async fn ask_for_statuses(node: &Node, peer: NodeId) -> Option<Vec<v1::PartitionStatus>> {
    let channel = node.peers.channel(peer).await.ok()?;
    let request = v1::DescribeClusterRequest::default();
    let request = Origin::ask_only(request, node.peers.cluster(), node.raft.extend(ASK_TIMEOUT));
    match call_peer(channel, request).await {
        Ok(response) => Some(response.into_inner().partitions),
        Err(status) => {
            let error = node.peers.failed_to_read(peer, &status);
            tracing::debug!(%peer, %error, "cannot get the partition states of a node");
            None
        }
    }
}

fn placed_statuses(state: &MetadataState) -> BTreeMap<(String, u32), v1::PartitionStatus> {
    let statuses = state.partitions();
    statuses
        .filter_map(|(id, placed)| placed_status(state, id, placed))
        .map(|status| ((status.topic.clone(), status.index), status))
        .collect()
}

/// The state of a partition that follows from the metadata alone.
fn placed_status(
    state: &MetadataState,
    id: PartitionId,
    placed: &metadata::Partition,
) -> Option<v1::PartitionStatus> {
    let mut nodes: Vec<_> = placed.hosts().map(NodeId::get).collect();
    nodes.sort_unstable();
    let replicas = nodes.into_iter().map(|node_id| v1::ReplicaStatus {
        node_id,
        lag_entries: None,
        is_voter: None,
    });
    let moving_to = placed.moving_to.iter().flatten();
    Some(v1::PartitionStatus {
        topic: state.topic(id.topic)?.name.as_str().to_owned(),
        index: id.index.get(),
        raft_group: placed.raft_group.get(),
        leader: None,
        log_start: None,
        high_watermark: None,
        stored_bytes: None,
        compaction: None,
        replicas: replicas.collect(),
        moving_to: moving_to.map(|node| node.get()).collect(),
    })
}

/// Merges two reports about the same partition. The one with the later leader epoch is used. With equal epochs,
/// the report of the leader itself is used, because only the leader knows the offsets. The placement is always
/// taken from the metadata.
fn merge(known: &mut v1::PartitionStatus, mut reported: v1::PartitionStatus) {
    let rank = |status: &v1::PartitionStatus| {
        let epoch = status.leader.as_ref().map(|leader| leader.leader_epoch);
        (
            epoch,
            status.high_watermark.is_some(),
            status.stored_bytes.is_some(),
        )
    };
    if reported.raft_group == known.raft_group && rank(&reported) > rank(known) {
        let mut replicas = std::mem::take(&mut known.replicas);
        for replica in &mut replicas {
            let mut all = reported.replicas.iter();
            let same = all.find(|reported| reported.node_id == replica.node_id);
            replica.lag_entries = same.and_then(|reported| reported.lag_entries);
            replica.is_voter = same.and_then(|reported| reported.is_voter);
        }
        reported.replicas = replicas;
        reported.moving_to = std::mem::take(&mut known.moving_to);
        *known = reported;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status(leader: Option<(u64, u64)>, high_watermark: Option<u64>) -> v1::PartitionStatus {
        v1::PartitionStatus {
            raft_group: 4,
            leader: leader.map(|(node_id, leader_epoch)| v1::PartitionLeader {
                node_id,
                leader_epoch,
            }),
            high_watermark,
            ..v1::PartitionStatus::default()
        }
    }

    #[test]
    fn status_of_latest_leader_takes_precedence() {
        let leader = status(Some((2, 5)), Some(70));
        let follower = status(Some((2, 5)), None);
        let deposed = status(Some((1, 4)), Some(60));
        let ignorant = status(None, None);
        let orders = [
            [&leader, &follower, &deposed, &ignorant],
            [&ignorant, &deposed, &follower, &leader],
            [&follower, &leader, &ignorant, &deposed],
        ];
        for order in orders {
            let mut known = status(None, None);
            for reported in order {
                merge(&mut known, reported.clone());
            }
            assert_eq!(known, leader);
        }
    }

    #[test]
    fn node_that_does_not_name_itself_is_no_leader() {
        let leader_of = |reports: &[(u64, Vec<v1::PartitionStatus>)]| {
            let reports = reports.iter().cloned();
            let reports = reports.map(|(node, report)| (NodeId::new(node), report));
            let first = without_disowned_leaders(reports.collect()).next().unwrap();
            first.leader.map(|leader| leader.node_id)
        };
        let follower = (1, vec![status(Some((2, 5)), None)]);
        let leader = (2, vec![status(Some((2, 5)), Some(70))]);
        assert_eq!(leader_of(&[follower.clone(), leader]), Some(2));
        assert_eq!(leader_of(&[follower.clone(), (2, Vec::new())]), None);
        let unconfirmed = (2, vec![status(None, Some(70))]);
        assert_eq!(leader_of(&[follower.clone(), unconfirmed]), None);
        assert_eq!(leader_of(&[follower]), Some(2));
    }

    #[test]
    fn placement_is_taken_from_local_metadata() {
        let replicas = |ids: &[u64], lag_entries| {
            let all = ids.iter().map(|node_id| v1::ReplicaStatus {
                node_id: *node_id,
                lag_entries,
                is_voter: lag_entries.map(|_| true),
            });
            all.collect::<Vec<_>>()
        };
        let mut known = v1::PartitionStatus {
            replicas: replicas(&[1, 2], None),
            ..status(None, None)
        };
        let reported = v1::PartitionStatus {
            replicas: replicas(&[2, 3], Some(0)),
            moving_to: vec![1, 2],
            ..status(Some((2, 5)), Some(70))
        };
        merge(&mut known, reported);
        let expected = [replicas(&[1], None), replicas(&[2], Some(0))].concat();
        assert_eq!(known.replicas, expected);
        assert!(known.moving_to.is_empty());
        assert_eq!(known.high_watermark, Some(70));
    }

    #[test]
    fn status_of_deleted_topic_with_same_name_is_ignored() {
        let mut known = status(None, None);
        let earlier = v1::PartitionStatus {
            raft_group: 3,
            ..status(Some((2, 5)), Some(70))
        };
        merge(&mut known, earlier);
        assert_eq!(known, status(None, None));
    }
}
