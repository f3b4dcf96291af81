//! The committed offsets of the groups in a survey.

use std::collections::BTreeMap;

use flotilla_protocol::services::service_of_inbox;
use flotilla_protocol::v1;
use flotilla_types::internal_names::PREFIX;
use flotilla_types::{ErrorCode, GroupId, Offset, PartitionIndex, Timestamp, TopicName};
use futures::{StreamExt, TryStreamExt, stream};

use crate::administration::{Admin, GroupDescription};
use crate::core::Repeat;
use crate::{ApiError, ClientError};

const CONCURRENT_MAX: usize = 16;

pub(super) struct GroupProgress {
    pub(super) group: GroupId,
    pub(super) members: usize,
    pub(super) committed_at: Option<Timestamp>,
    /// The topics in which the group has an offset or a member, with the committed offsets by ascending partition.
    pub(super) topics: BTreeMap<TopicName, Vec<(PartitionIndex, Offset)>>,
}

pub(super) struct ProgressList {
    pub(super) groups: Vec<GroupProgress>,
    pub(super) omitted_lags: u64,
}

/// One call returns the offsets of idle groups. Each other group needs a call of its own.
pub(super) async fn list(
    admin: &Admin,
    selection: Option<v1::LagSelection>,
) -> Result<ProgressList, ClientError> {
    let request = v1::ListGroupsRequest {
        with_idle_offsets: true,
        selection,
    };
    let mut listed = admin.core().call(Repeat::ReadOnly, request).await?;
    listed.groups.retain(|group| has_lag(&group.group_id));
    listed.idle_groups.retain(|group| has_lag(&group.group_id));
    let described: Vec<_> = stream::iter(listed.groups)
        .map(|group| describe(admin, group.group_id))
        .buffered(CONCURRENT_MAX)
        .try_collect()
        .await?;
    let mut groups: Vec<_> = described.into_iter().flatten().collect();
    for idle in listed.idle_groups {
        groups.push(GroupProgress::of_idle(idle)?);
    }
    Ok(ProgressList {
        groups,
        omitted_lags: listed.omitted_lags,
    })
}

/// Of the groups of the cluster itself, only those that share an inbox have a lag that means something.
fn has_lag(group: &str) -> bool {
    !group.starts_with(PREFIX) || service_of_inbox(group).is_some()
}

/// `None` if the group was deleted in the meantime.
async fn describe(admin: &Admin, id: String) -> Result<Option<GroupProgress>, ClientError> {
    let id = GroupId::parse(&id).map_err(ApiError::from)?;
    match admin.describe_group(&id).await {
        Ok(group) => Ok(Some(GroupProgress::of_described(group))),
        Err(error) if error.code() == ErrorCode::UnknownGroup => Ok(None),
        Err(error) => Err(error),
    }
}

impl GroupProgress {
    fn of_idle(group: v1::IdleGroup) -> Result<Self, ApiError> {
        let mut topics = BTreeMap::new();
        for committed in group.topics {
            let partitions = committed.partitions.into_iter().map(PartitionIndex::new);
            let offsets = partitions.zip(committed.offsets.into_iter().map(Offset::new));
            topics.insert(TopicName::parse(&committed.topic)?, offsets.collect());
        }
        Ok(Self {
            group: GroupId::parse(&group.group_id)?,
            members: 0,
            committed_at: group.committed_at_ms.map(Timestamp::from_millis),
            topics,
        })
    }

    fn of_described(group: GroupDescription) -> Self {
        let mut topics: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for held in group.members.iter().flat_map(|member| &member.partitions) {
            topics.entry(held.name.topic.clone()).or_default();
        }
        for committed in &group.offsets {
            let offsets = topics.entry(committed.name.topic.clone()).or_default();
            offsets.push((committed.name.partition, committed.offset));
        }
        Self {
            group: group.group,
            members: group.members.len(),
            committed_at: group.offsets.iter().map(|offset| offset.committed_at).max(),
            topics,
        }
    }
}
