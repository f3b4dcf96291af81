//! The calls that list moves in progress, and groups at risk.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_protocol::limits::TOPICS_PER_REQUEST_MAX;
use flotilla_protocol::v1::{placement_move, placement_risk};
use flotilla_protocol::{ApiError, v1};
use flotilla_state::access::{AccessAction, Resource};
use flotilla_state::metadata::{GroupRisk, MetadataState};
use flotilla_types::TopicName;

use super::{ReplicaService, refuse_many};
use crate::api::cluster::{Viewer, all_statuses, subject, write_moves_under_way};
use crate::api::metadata::node_messages;
use crate::core::call::{Access, Audit, Call, Local, LocalCall};
use crate::core::errors;
use crate::core::node::Node;
use crate::core::origin::Origin;

impl Call for v1::ListMovesRequest {
    type Service = ReplicaService;
    type Route = Local;

    /// `Describe` on the cluster, or on each topic.
    fn access(&self) -> Access<'_> {
        Access::PerItem
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }

    fn validate(&self, node: &Node) -> Result<(), ApiError> {
        node.refuse_when_stopping()?;
        refuse_many("topics", self.topics.len(), TOPICS_PER_REQUEST_MAX)
    }
}

impl LocalCall for v1::ListMovesRequest {
    async fn handle(
        self,
        service: &ReplicaService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let node = &service.node;
        // A caller that waits for its change must not get an empty list from before it.
        node.catch_up().await?;
        let state = node.state();
        let sees_all = node.sees(&origin, Resource::Cluster);
        // It can move any partition that it names, and must be able to wait for that.
        let moves_any = node.may(origin.caller(), AccessAction::Alter, Resource::Cluster);
        for topic in &self.topics {
            let name = TopicName::parse(topic)?;
            if !moves_any {
                node.allow(&origin, AccessAction::Describe, Resource::Topic(topic))?;
            }
            let known = state.topic_named(&name);
            known.ok_or_else(|| errors::unknown_topic(&name))?;
        }
        let named: BTreeSet<_> = self.topics.iter().collect();
        let mut moves = write_moves_under_way(&state);
        moves.retain(|one| match &one.subject {
            Some(placement_move::Subject::Partition(v1::TopicPartition { topic, .. })) => {
                (named.is_empty() || named.contains(topic))
                    && (sees_all || node.sees(&origin, Resource::Topic(topic)))
            }
            _ => sees_all && named.is_empty(),
        });
        if moves.is_empty() {
            return Ok(v1::ListMovesResponse::default());
        }
        let statuses = all_statuses(node).await.1;
        let statuses: BTreeMap<_, _> = statuses.iter().map(|one| (one.raft_group, one)).collect();
        let viewer = Viewer {
            node,
            origin: &origin,
        };
        let moves = moves.into_iter().map(|mut placement| {
            let is_hidden = viewer.hide_move(&mut placement);
            let status = statuses.get(&placement.raft_group);
            v1::MoveStatus {
                lag_entries: status.and_then(|status| lag_entries(&placement, status)),
                stored_bytes: status
                    .and_then(|status| status.stored_bytes)
                    .filter(|_| !is_hidden),
                placement: Some(placement),
            }
        });
        Ok(v1::ListMovesResponse {
            moves: moves.collect(),
        })
    }
}

impl Call for v1::ListPlacementRisksRequest {
    type Service = ReplicaService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        Access::Needs(AccessAction::Describe, Resource::Cluster)
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl LocalCall for v1::ListPlacementRisksRequest {
    async fn handle(
        self,
        service: &ReplicaService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let node = &service.node;
        node.refuse_when_stopping()?;
        let state = node.state();
        let risks = state.placement_risks(&node.metadata.lasting_voters());
        let viewer = Viewer {
            node,
            origin: &origin,
        };
        let risks = risks.iter().map(|risk| {
            let mut message = write_risk(&state, risk);
            viewer.hide_risk(&mut message, risk.raft_group.get());
            message
        });
        Ok(v1::ListPlacementRisksResponse {
            risks: risks.collect(),
            nodes: node_messages(node),
        })
    }
}

fn lag_entries(placement: &v1::PlacementMove, status: &v1::PartitionStatus) -> Option<u64> {
    let replicas = status.replicas.iter();
    let new = replicas.filter(|replica| !placement.from.contains(&replica.node_id));
    new.map(|replica| replica.lag_entries).sum()
}

fn write_risk(state: &MetadataState, risk: &GroupRisk) -> v1::PlacementRisk {
    let partition = state.partition_of_group(risk.raft_group);
    let topic = partition.and_then(|id| state.topic(id.topic));
    let subject = subject(state, risk.raft_group, partition).map(|subject| match subject {
        placement_move::Subject::Partition(one) => placement_risk::Subject::Partition(one),
        placement_move::Subject::Coordinator(one) => placement_risk::Subject::Coordinator(one),
    });
    v1::PlacementRisk {
        subject,
        replicas: risk.replicas.iter().map(|node| node.get()).collect(),
        replication_factor: risk.replication_factor,
        is_single: risk.is_single,
        critical_zones: risk
            .critical_zones
            .iter()
            .map(ToString::to_string)
            .collect(),
        can_spread: risk.can_spread,
        is_moving: risk.is_moving,
        is_internal: topic.is_some_and(|topic| topic.is_internal),
    }
}
