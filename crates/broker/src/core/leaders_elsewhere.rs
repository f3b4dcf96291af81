//! Caches the leaders of partitions that have no established replica on this node.
//!
//! Only replicas know their leader, so they are asked on demand. The result is cached briefly. If every node
//! has a replica of every partition, no requests are needed.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use flotilla_protocol::v1;
use flotilla_raft::{Leadership, RaftNode};
use flotilla_state::metadata::MetadataState;
use flotilla_types::{LeaderEpoch, NodeId, PartitionIndex, RaftGroupId, TopicId, TopicName};
use futures::future::{BoxFuture, join_all};
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use crate::core::origin::Origin;
use crate::core::peers::Peers;
use crate::core::peers::call_peer;

const CACHE_TTL: Duration = Duration::from_millis(500);
const ASK_TIMEOUT: Duration = Duration::from_secs(1);

/// The last result. The lock is held during a request, so that all waiting callers share its result.
#[derive(Default)]
pub(crate) struct LeadersElsewhere {
    cached: tokio::sync::Mutex<Option<(Instant, BTreeMap<RaftGroupId, Leadership>)>>,
}

impl LeadersElsewhere {
    /// Returns the leaders of the raft groups of other nodes, as far as these are reachable.
    pub(crate) fn get<'a>(
        &'a self,
        raft: &'a RaftNode,
        peers: &'a Peers,
        state: &'a watch::Receiver<Arc<MetadataState>>,
    ) -> BoxFuture<'a, BTreeMap<RaftGroupId, Leadership>> {
        Box::pin(async move {
            let mut cached = self.cached.lock().await;
            if let Some((at, leaders)) = &*cached
                && at.elapsed() < CACHE_TTL
            {
                return leaders.clone();
            }
            // Nodes that do not respond are skipped, because a node that has just failed would delay all callers.
            let mut nodes = raft.responsive_peers();
            if nodes.is_empty() {
                // Directly after the start, no node has had time to respond.
                nodes = raft.unheard_peers();
            }
            let leaders = ask_all(raft, peers, nodes, None, state).await;
            *cached = Some((Instant::now(), leaders.clone()));
            leaders
        })
    }

    /// Asks these nodes for the leaders of one topic, and adds them to the last result.
    pub(crate) fn refresh<'a>(
        &'a self,
        topic: &'a TopicName,
        nodes: Vec<NodeId>,
        raft: &'a RaftNode,
        peers: &'a Peers,
        state: &'a watch::Receiver<Arc<MetadataState>>,
    ) -> BoxFuture<'a, BTreeMap<RaftGroupId, Leadership>> {
        Box::pin(async move {
            let leaders = ask_all(raft, peers, nodes, Some(topic), state).await;
            if let Some((_, known)) = &mut *self.cached.lock().await {
                add_newer(known, leaders.clone());
            }
            leaders
        })
    }
}

/// Without a topic, asks for all.
async fn ask_all(
    raft: &RaftNode,
    peers: &Peers,
    nodes: Vec<NodeId>,
    topic: Option<&TopicName>,
    state: &watch::Receiver<Arc<MetadataState>>,
) -> BTreeMap<RaftGroupId, Leadership> {
    let asking = nodes.into_iter().map(|peer| async move {
        tokio::select! {
            biased;
            leaders = timeout(ASK_TIMEOUT, ask_for_leaders(peers, peer, topic, state)) => leaders.ok(),
            () = raft.until_silent(peer) => None,
        }
    });
    let responses = join_all(asking).await.into_iter().flatten();
    let mut leaders = BTreeMap::new();
    add_newer(&mut leaders, responses.flatten());
    leaders
}

fn add_newer(
    leaders: &mut BTreeMap<RaftGroupId, Leadership>,
    more: impl IntoIterator<Item = (RaftGroupId, Leadership)>,
) {
    for (group, leadership) in more {
        let known = leaders.entry(group).or_insert(leadership);
        if known.epoch < leadership.epoch {
            *known = leadership;
        }
    }
}

async fn ask_for_leaders(
    peers: &Peers,
    peer: NodeId,
    topic: Option<&TopicName>,
    state: &watch::Receiver<Arc<MetadataState>>,
) -> Vec<(RaftGroupId, Leadership)> {
    let Ok(channel) = peers.channel(peer).await else {
        return Vec::new();
    };
    let request = v1::GetMetadataRequest {
        topics: topic.into_iter().map(TopicName::to_string).collect(),
        ..v1::GetMetadataRequest::default()
    };
    let request = Origin::ask_only(request, peers.cluster(), ASK_TIMEOUT);
    match call_peer(channel, request).await {
        Ok(response) => {
            let state = state.borrow().clone();
            read_leaders(&state, response.into_inner())
        }
        Err(status) => {
            let error = peers.failed_to_read(peer, &status);
            tracing::debug!(%peer, %error, "cannot ask for leaders");
            Vec::new()
        }
    }
}

fn read_leaders(
    state: &MetadataState,
    response: v1::GetMetadataResponse,
) -> Vec<(RaftGroupId, Leadership)> {
    let mut leaders = Vec::new();
    for topic in response.topics {
        let Some(known) = state.topic(TopicId::new(topic.id)) else {
            continue;
        };
        for partition in topic.partitions {
            let index = PartitionIndex::new(partition.index);
            if let (Some(known), Some(leader)) = (known.partition(index), partition.leader) {
                let leadership = Leadership {
                    leader: Some(NodeId::new(leader.node_id)),
                    epoch: LeaderEpoch::new(leader.leader_epoch),
                };
                leaders.push((known.raft_group, leadership));
            }
        }
    }
    leaders
}
