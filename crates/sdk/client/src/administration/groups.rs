//! Consumer groups: list, describe, delete, and their committed offsets.

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_protocol::group_names::name_of;
use flotilla_protocol::{ApiError, v1};
use flotilla_types::{Generation, GroupId, MemberId, NodeId, Offset, Timestamp, TopicName};

use super::Admin;
use crate::ClientError;
use crate::PartitionName;
use crate::core::Repeat;
use crate::groups::offsets::{self, CommittedOffset};
use crate::groups::{Assignment, HeldPartition, Subscription};

/// An entry in the list of consumer groups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupSummary {
    pub group: GroupId,
    pub members: u32,
    pub generation: Generation,
}

/// A [`GroupSummary`] with further details.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ListedGroup {
    pub summary: GroupSummary,
    /// The name that Kafka's clients use.
    pub name: String,
    /// The last offset commit or change of the members. The expiry counts from this time, so an outage of the cluster moves it
    /// forward. `None` if a node up to release 0.3.0 coordinates the group.
    pub used_at: Option<Timestamp>,
}

/// The current state of a consumer group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupDescription {
    pub group: GroupId,
    /// Increases each time the partitions are reassigned.
    pub generation: Generation,
    /// The node that leads the group's coordinator.
    pub coordinator: NodeId,
    /// Sorted by id.
    pub members: Vec<GroupMember>,
    /// Sorted by topic and partition.
    pub offsets: Vec<CommittedOffset>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupMember {
    pub member: MemberId,
    /// Name of the client program.
    pub client_name: String,
    pub subscription: Subscription,
    /// The member is removed from the group if it sends no heartbeat for this time.
    pub session_timeout: Duration,
    /// The partitions that the member reads.
    pub partitions: Vec<HeldPartition>,
    /// Revoked partitions that the member has not released yet.
    pub revoked: Vec<HeldPartition>,
}

impl From<GroupSummary> for ListedGroup {
    fn from(summary: GroupSummary) -> Self {
        Self {
            name: name_of(summary.group.as_str(), None),
            summary,
            used_at: None,
        }
    }
}

impl Admin {
    /// Lists all consumer groups, sorted by id.
    pub async fn list_groups(&self) -> Result<Vec<GroupSummary>, ClientError> {
        let groups = self.list_named_groups().await?;
        Ok(groups.into_iter().map(|(group, _)| group).collect())
    }

    /// Like [`Self::list_groups`], with the name that Kafka's clients use for each group. It differs from the id if it is too
    /// long for an id, or has other characters.
    pub async fn list_named_groups(&self) -> Result<Vec<(GroupSummary, String)>, ClientError> {
        let groups = self.list_groups_in_detail().await?.into_iter();
        Ok(groups.map(|group| (group.summary, group.name)).collect())
    }

    /// Like [`Self::list_named_groups`], with the last use of each group.
    pub async fn list_groups_in_detail(&self) -> Result<Vec<ListedGroup>, ClientError> {
        let request = v1::ListGroupsRequest::default();
        let response = self.core.call(Repeat::ReadOnly, request).await?;
        response.groups.into_iter().map(read_summary).collect()
    }

    /// Describes a consumer group: its members, their partitions, and the committed offsets.
    pub async fn describe_group(&self, group: &GroupId) -> Result<GroupDescription, ClientError> {
        let request = v1::DescribeGroupRequest {
            group_id: group.to_string(),
        };
        let response = self.core.call(Repeat::ReadOnly, request).await?;
        let members = response.members.into_iter().map(read_member);
        let offsets = response.offsets.into_iter().map(CommittedOffset::read);
        Ok(GroupDescription {
            group: GroupId::parse(&response.group_id).map_err(ApiError::from)?,
            generation: Generation::new(response.generation),
            coordinator: NodeId::new(response.coordinator_node_id),
            members: members.collect::<Result<_, _>>()?,
            offsets: offsets.collect::<Result<_, _>>()?,
        })
    }

    /// Deletes a consumer group and its offsets. The group must have no members.
    pub async fn delete_group(&self, group: &GroupId) -> Result<(), ClientError> {
        let request = v1::DeleteGroupRequest {
            group_id: group.to_string(),
        };
        self.core.call(Repeat::IfDefinite, request).await?;
        Ok(())
    }

    /// Returns the committed offsets of a group in the given topics, or in all topics if none is given, sorted
    /// by topic and partition. Partitions without a committed offset are absent.
    pub async fn committed_offsets(
        &self,
        group: &GroupId,
        topics: &[TopicName],
    ) -> Result<Vec<CommittedOffset>, ClientError> {
        let deadline = self.core.deadline();
        let committed = offsets::committed(&self.core, group, topics, deadline).await?;
        Ok(committed.into_values().collect())
    }

    /// Sets the committed offsets of a group. Each partition has its own outcome. Fails with `GROUP_NOT_EMPTY`
    /// if the group has members.
    pub async fn commit_offsets(
        &self,
        group: &GroupId,
        offsets: &BTreeMap<PartitionName, Offset>,
    ) -> Result<Vec<(PartitionName, Result<(), ClientError>)>, ClientError> {
        let commits = offsets.iter().map(|(name, offset)| v1::OffsetCommit {
            topic: name.topic.to_string(),
            partition: name.partition.get(),
            offset: offset.get(),
            ..v1::OffsetCommit::default()
        });
        let deadline = self.core.deadline();
        let outcomes =
            offsets::commit(&self.core, group, None, commits.collect(), deadline).await?;
        Ok(offsets.keys().cloned().zip(outcomes).collect())
    }
}

fn read_summary(group: v1::GroupSummary) -> Result<ListedGroup, ClientError> {
    let summary = GroupSummary {
        group: GroupId::parse(&group.group_id).map_err(ApiError::from)?,
        members: group.members,
        generation: Generation::new(group.generation),
    };
    Ok(ListedGroup {
        summary,
        name: name_of(&group.group_id, group.full_name.as_deref()),
        used_at: group.used_at_ms.map(Timestamp::from_millis),
    })
}

fn read_member(member: v1::GroupMember) -> Result<GroupMember, ClientError> {
    let assignment = Assignment::read(member.assignment)?;
    Ok(GroupMember {
        member: MemberId::parse(&member.member_id).map_err(ApiError::from)?,
        client_name: member.client_name,
        subscription: Subscription::read(member.subscription)?,
        session_timeout: Duration::from_millis(member.session_timeout_ms.into()),
        partitions: assignment.partitions,
        revoked: assignment.revoked,
    })
}
