//! Describes and deletes consumer groups.

use std::collections::BTreeSet;

use flotilla_protocol::{ApiError, v1};
use flotilla_raft::Coordinator;
use flotilla_state::access::{AccessAction, Resource};
use flotilla_state::groups::{CoordinatorCommand, Group};
use flotilla_types::GroupId;

use super::membership::propose;
use super::messages::{knows_committed_topics, member_messages, offset_messages};
use super::service::GroupService;
use super::topic_access::hidden;
use crate::core::audit::Change;
use crate::core::call::{Access, Audit, Call, CoordinatorCall, ToCoordinator};
use crate::core::errors;
use crate::core::node::Node;
use crate::core::origin::Origin;

impl Call for v1::GetCommittedOffsetsRequest {
    type Service = GroupService;
    type Route = ToCoordinator;

    fn access(&self) -> Access<'_> {
        Access::Needs(AccessAction::Describe, Resource::Group(&self.group_id))
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl CoordinatorCall for v1::GetCommittedOffsetsRequest {
    type Subject = GroupId;
    const MAY_REPEAT: bool = true;
    const ONLY_READS: bool = true;
    const READS_COPY: bool = true;

    fn subject(&self) -> &str {
        &self.group_id
    }

    async fn handle(
        self,
        service: &GroupService,
        coordinator: &Coordinator,
        group: GroupId,
        origin: &Origin,
    ) -> Result<Self::Response, ApiError> {
        committed_offsets(&service.node, coordinator, &group, &self.topics, origin).await
    }
}

/// The offsets of the `wanted` topics. If there are none, those of all topics that the caller may describe.
pub(super) async fn committed_offsets(
    node: &Node,
    coordinator: &Coordinator,
    group: &GroupId,
    wanted: &[String],
    origin: &Origin,
) -> Result<v1::GetCommittedOffsetsResponse, ApiError> {
    let metadata = node.state();
    let offsets = look(coordinator, group, |group| {
        knows_committed_topics(&metadata, group).then(|| offset_messages(&metadata, group))
    })?;
    // A member that misses a committed offset would read the whole partition again.
    let mut offsets = offsets.ok_or_else(errors::metadata_lags)?;
    if !wanted.is_empty() {
        let topics: BTreeSet<_> = wanted.iter().collect();
        offsets.retain(|offset| topics.contains(&offset.topic));
    }
    let topics = offsets.iter().map(|offset| &offset.topic).chain(wanted);
    let topics = topics.cloned().collect();
    let hidden = hidden(node, origin, topics).await;
    for topic in wanted.iter().filter(|topic| hidden.contains(*topic)) {
        node.allow(origin, AccessAction::Describe, Resource::Topic(topic))?;
    }
    offsets.retain(|offset| !hidden.contains(&offset.topic));
    Ok(v1::GetCommittedOffsetsResponse { offsets })
}

impl Call for v1::DescribeGroupRequest {
    type Service = GroupService;
    type Route = ToCoordinator;

    fn access(&self) -> Access<'_> {
        Access::Needs(AccessAction::Describe, Resource::Group(&self.group_id))
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl CoordinatorCall for v1::DescribeGroupRequest {
    type Subject = GroupId;
    const MAY_REPEAT: bool = true;
    const ONLY_READS: bool = true;
    const READS_COPY: bool = true;

    fn subject(&self) -> &str {
        &self.group_id
    }

    async fn handle(
        self,
        service: &GroupService,
        coordinator: &Coordinator,
        group: GroupId,
        origin: &Origin,
    ) -> Result<Self::Response, ApiError> {
        let node = &service.node;
        let metadata = node.state();
        let mut described = look(coordinator, &group, |group| v1::DescribeGroupResponse {
            group_id: self.group_id.clone(),
            generation: group.generation().get(),
            members: member_messages(&metadata, group),
            offsets: offset_messages(&metadata, group),
            coordinator_node_id: node.id.get(),
        })?;
        let sees = |topic: &String| node.sees(origin, Resource::Topic(topic));
        described.offsets.retain(|offset| sees(&offset.topic));
        for member in &mut described.members {
            if let Some(assignment) = &mut member.assignment {
                assignment.partitions.retain(|held| sees(&held.topic));
                assignment.revoked.retain(|held| sees(&held.topic));
            }
        }
        Ok(described)
    }
}

impl Call for v1::DeleteGroupRequest {
    type Service = GroupService;
    type Route = ToCoordinator;

    const IS_WRITE: bool = true;

    fn access(&self) -> Access<'_> {
        Access::Needs(AccessAction::Delete, Resource::Group(&self.group_id))
    }

    fn audit(&self) -> Audit {
        Audit::Entry(Change::new("DeleteGroup", Resource::Group(&self.group_id)))
    }
}

impl CoordinatorCall for v1::DeleteGroupRequest {
    type Subject = GroupId;
    const MAY_REPEAT: bool = false;

    fn subject(&self) -> &str {
        &self.group_id
    }

    async fn handle(
        self,
        _: &GroupService,
        coordinator: &Coordinator,
        group: GroupId,
        _: &Origin,
    ) -> Result<Self::Response, ApiError> {
        let command = CoordinatorCommand::DeleteGroup {
            group: group.clone(),
        };
        propose(coordinator, &command).await.map(drop)?;
        tracing::info!(%group, "consumer group deleted");
        Ok(v1::DeleteGroupResponse {})
    }
}

pub(super) fn look<T>(
    coordinator: &Coordinator,
    id: &GroupId,
    at: impl FnOnce(&Group) -> T,
) -> Result<T, ApiError> {
    coordinator.look(|state| match state.group(id) {
        Some(group) => Ok(at(group)),
        None => Err(errors::unknown_group(id)),
    })
}
