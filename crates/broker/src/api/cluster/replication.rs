//! The calls that tell how far replicas are behind.

use flotilla_protocol::internal::v1::{ReportReplicationRequest, ReportReplicationResponse};
use flotilla_protocol::v1::group_replication::Subject;
use flotilla_protocol::{ApiError, v1};
use flotilla_state::access::{AccessAction, Resource};
use flotilla_state::metadata::MetadataState;
use flotilla_types::{NodeId, RaftGroupId};

use super::ClusterService;
use crate::api::metadata::MetadataLinkService;
use crate::core::call::{Access, ApiService, Audit, Call, Local, LocalCall};
use crate::core::origin::Origin;
use crate::core::replication::{Reports, own_report};

impl Call for v1::DescribeReplicationRequest {
    type Service = ClusterService;
    type Response = v1::DescribeReplicationResponse;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        Access::Needs(AccessAction::Describe, Resource::Cluster)
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl LocalCall for v1::DescribeReplicationRequest {
    async fn handle(self, service: &ClusterService, _: Origin) -> Result<Self::Response, ApiError> {
        let node = service.node();
        node.refuse_when_stopping()?;
        let reports = Reports::collect(node, ReportReplicationRequest::default()).await;
        let (state, voters) = (node.state(), node.metadata.voters());
        let mut groups = vec![reports.metadata_group(node)];
        groups.extend(
            state
                .coordinators()
                .iter()
                .zip(0..)
                .map(|(placed, number)| v1::GroupReplication {
                    subject: Some(Subject::Coordinator(number)),
                    ..reports.placed_group(placed)
                }),
        );
        groups.extend(state.partitions().filter_map(|(_, placed)| {
            Some(v1::GroupReplication {
                subject: Some(Subject::Partition(partition_of(&state, placed.raft_group)?)),
                ..reports.placed_group(placed)
            })
        }));
        groups.sort_by_key(|group| group.raft_group);
        let unregistered = voters.into_iter().filter(|id| state.node(*id).is_none());
        Ok(v1::DescribeReplicationResponse {
            groups,
            unregistered_nodes: unregistered.map(NodeId::get).collect(),
            earlier_release_nodes: reports
                .earlier_release
                .into_iter()
                .map(NodeId::get)
                .collect(),
        })
    }
}

impl Call for v1::ListLaggingReplicasRequest {
    type Service = ClusterService;
    type Response = v1::ListLaggingReplicasResponse;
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
    type Response = ReportReplicationResponse;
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

fn partition_of(state: &MetadataState, group: RaftGroupId) -> Option<v1::TopicPartition> {
    let id = state.partition_of_group(group)?;
    Some(v1::TopicPartition {
        topic: state.topic(id.topic)?.name.to_string(),
        index: id.index.get(),
    })
}
