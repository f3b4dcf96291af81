//! The calls that tell how far replicas are behind.

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_protocol::internal::v1::ReportReplicationRequest;
use flotilla_protocol::v1::group_replication::Subject;
use flotilla_protocol::{ApiError, v1};
use flotilla_state::access::{AccessAction, Resource};
use flotilla_state::metadata::MetadataState;
use flotilla_types::{NodeId, RaftGroupId};
use tokio::time::{Instant, sleep, timeout_at};

use super::{ClusterService, Viewer};
use crate::api::metadata::MetadataLinkService;
use crate::core::call::{Access, ApiService, Audit, Call, Local, LocalCall};
use crate::core::majority;
use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::core::replication::{Reports, own_report};

/// How long a description waits for groups that are changing their leader.
const SETTLING_TIMEOUT: Duration = Duration::from_secs(1);
const RETRY_DELAY: Duration = Duration::from_millis(100);

impl Call for v1::DescribeReplicationRequest {
    type Service = ClusterService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        if self.visible_only {
            return Access::PerItem;
        }
        Access::Needs(AccessAction::Describe, Resource::Cluster)
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl LocalCall for v1::DescribeReplicationRequest {
    async fn handle(
        self,
        service: &ClusterService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let node = service.node();
        node.refuse_when_stopping()?;
        node.require_some_rule(&origin)?;
        majority::note_if_missing(node, RaftGroupId::METADATA, &origin);
        let deadline = Instant::now() + SETTLING_TIMEOUT;
        let reports = Reports::collect(node, ReportReplicationRequest::default()).await;
        let mut groups = describe_groups(node, &reports);
        // Leaderships move all the time, and a group is not unhealthy for the moment that this takes.
        while reports.earlier_release.is_empty() && groups.values().any(is_settling) {
            sleep(RETRY_DELAY).await;
            let again = Reports::collect(node, ReportReplicationRequest::default());
            let Ok(again) = timeout_at(deadline, again).await else {
                break;
            };
            for (id, now) in describe_groups(node, &again) {
                if let Some(group) = groups.get_mut(&id).filter(|group| is_settling(group)) {
                    *group = now;
                }
            }
            if Instant::now() >= deadline {
                break;
            }
        }
        let (state, voters) = (node.state(), node.metadata.voters());
        let unregistered = voters.into_iter().filter(|id| state.node(*id).is_none());
        let mut replication = v1::DescribeReplicationResponse {
            groups: groups.into_values().collect(),
            unregistered_nodes: unregistered.map(NodeId::get).collect(),
            earlier_release_nodes: reports
                .earlier_release
                .into_iter()
                .map(NodeId::get)
                .collect(),
        };
        let viewer = Viewer {
            node,
            origin: &origin,
        };
        if self.visible_only {
            viewer.visible_replication(&mut replication);
        } else {
            viewer.replication(&mut replication);
        }
        Ok(replication)
    }
}

impl Call for v1::ListLaggingReplicasRequest {
    type Service = ClusterService;
    type Route = Local;

    /// `Describe` on each topic.
    fn access(&self) -> Access<'_> {
        Access::PerItem
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl LocalCall for v1::ListLaggingReplicasRequest {
    async fn handle(
        self,
        service: &ClusterService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let node = service.node();
        let (state, lagging) = (node.state(), node.lagging.borrow().clone());
        let replicas = lagging.into_iter().flatten().filter_map(|(group, host)| {
            let partition = partition_of(&state, group)?;
            let is_visible = node.sees(&origin, Resource::Topic(&partition.topic));
            is_visible.then_some(v1::LaggingReplica {
                partition: Some(partition),
                node_id: host.get(),
            })
        });
        Ok(v1::ListLaggingReplicasResponse {
            replicas: replicas.collect(),
        })
    }
}

impl Call for ReportReplicationRequest {
    type Service = MetadataLinkService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        Access::PeerPort
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl LocalCall for ReportReplicationRequest {
    async fn handle(
        self,
        service: &MetadataLinkService,
        _: Origin,
    ) -> Result<Self::Response, ApiError> {
        service.node().refuse_when_stopping()?;
        Ok(own_report(service.node(), self))
    }
}

fn describe_groups(node: &Node, reports: &Reports) -> BTreeMap<u32, v1::GroupReplication> {
    let state = node.state();
    let coordinators = state.coordinators().iter().zip(0..);
    let coordinators = coordinators.map(|(placed, number)| (placed, Subject::Coordinator(number)));
    let partitions = state.partitions().filter_map(|(_, placed)| {
        Some((
            placed,
            Subject::Partition(partition_of(&state, placed.raft_group)?),
        ))
    });
    let placed = coordinators
        .chain(partitions)
        .map(|(placed, subject)| v1::GroupReplication {
            subject: Some(subject),
            ..reports.placed_group(placed)
        });
    let groups = placed.chain([reports.metadata_group(node)]);
    groups.map(|group| (group.raft_group, group)).collect()
}

/// Whether the group may be about to have a leader, or has one that has not heard of all followers yet.
fn is_settling(group: &v1::GroupReplication) -> bool {
    let replicas = group.replicas.iter();
    let unknown = replicas
        .filter(|one| one.state() == v1::ReplicaState::Unspecified)
        .count();
    match group.leader {
        Some(_) => unknown > 0,
        None => 2 * unknown > group.replicas.len(),
    }
}

fn partition_of(state: &MetadataState, group: RaftGroupId) -> Option<v1::TopicPartition> {
    let id = state.partition_of_group(group)?;
    Some(v1::TopicPartition {
        topic: state.topic(id.topic)?.name.to_string(),
        index: id.index.get(),
    })
}
