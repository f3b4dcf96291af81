//! Chooses the replica from which a consumer in a zone fetches.

use flotilla_protocol::{ApiError, v1};
use flotilla_raft::Partition;
use flotilla_state::access::Resource;
use flotilla_state::metadata::{self, MetadataState};
use flotilla_types::{NodeId, PartitionIndex, TopicName};

use super::{ReplicaService, refuse_many};
use crate::api::metadata::node_messages;
use crate::core::call::{Access, Audit, Call, Local, LocalCall};
use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::limits::PARTITIONS_PER_REQUEST_MAX;

impl Call for v1::FindNearReplicasRequest {
    type Service = ReplicaService;
    type Route = Local;

    /// The response has only the topics that the caller may describe.
    fn access(&self) -> Access<'_> {
        Access::PerItem
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }

    fn validate(&self, _: &Node) -> Result<(), ApiError> {
        refuse_many(
            "partitions",
            self.partitions.len(),
            PARTITIONS_PER_REQUEST_MAX,
        )
    }
}

impl LocalCall for v1::FindNearReplicasRequest {
    async fn handle(
        self,
        service: &ReplicaService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let (node, state) = (&service.node, service.node.state());
        let able = node.raft.able_peers();
        let mut near = node_messages(node);
        near.retain(|one| {
            let id = NodeId::new(one.id);
            !one.zone.is_empty() && one.zone == self.zone && (id == node.id || able.contains(&id))
        });
        let mut response = v1::FindNearReplicasResponse::default();
        for name in self.partitions {
            let placed = placement(&state, &name);
            let placed = placed.filter(|_| node.sees(&origin, Resource::Topic(&name.topic)));
            let here = placed.and_then(|placed| node.raft.partition(placed.raft_group));
            let (Some(placed), Some(partition)) = (placed, here) else {
                continue;
            };
            if !partition.is_leader() {
                let leadership = node.raft.confirmed_leadership(placed.raft_group);
                if leadership.and_then(|known| known.leader).is_none() {
                    response.cut_off.push(name);
                }
            } else if let Some(chosen) = choose(node.id, &partition, placed, &near) {
                response.replicas.push(v1::NearReplica {
                    partition: Some(name),
                    node: Some(chosen.clone()),
                });
            }
        }
        Ok(response)
    }
}

fn placement<'a>(
    state: &'a MetadataState,
    name: &v1::TopicPartition,
) -> Option<&'a metadata::Partition> {
    let topic = state.topic_named(&TopicName::parse(&name.topic).ok()?)?;
    topic.partition(PartitionIndex::new(name.index))
}

/// The leader if it is near, because it has new records first. Otherwise a current follower that is not moving.
fn choose<'a>(
    leader: NodeId,
    partition: &Partition,
    placed: &metadata::Partition,
    near: &'a [v1::Node],
) -> Option<&'a v1::Node> {
    let find = |node: NodeId| near.iter().find(|one| one.id == node.get());
    find(leader).or_else(|| {
        let stays =
            |node: &NodeId| placed.replicas.contains(node) && placed.wanted().contains(node);
        let followers = partition.current_followers().into_iter();
        followers.filter(stays).find_map(find)
    })
}
