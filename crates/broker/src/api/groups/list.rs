//! Lists consumer groups.

use std::collections::HashMap;

use flotilla_protocol::{ApiError, v1};
use flotilla_raft::Coordinator;
use flotilla_state::access::Resource;
use flotilla_state::groups::Group;
use flotilla_state::metadata::MetadataState;
use flotilla_types::{GroupId, PartitionId, PartitionIndex, RaftGroupId, Timestamp};
use tonic::Response;

use super::kafka::summary;
use super::lag_selection::{SelectedGroups, select};
use super::service::GroupService;
use crate::core::call::{Access, Audit, Call, Local, LocalCall};
use crate::core::coordinators::{Listed, Listing, list_coordinated};
use crate::core::node::Node;
use crate::core::origin::Origin;

/// For each coordinator. All of them together fill half of a message.
const IDLE_GROUPS_BYTES_MAX: usize = 512 << 10;

struct GroupQuery {
    request: v1::ListGroupsRequest,
    /// The other coordinators list all their groups.
    selected: HashMap<RaftGroupId, SelectedGroups>,
}

/// The groups of one coordinator, or of another node.
struct ListPart(v1::ListGroupsResponse);

impl Call for v1::ListGroupsRequest {
    type Service = GroupService;
    type Route = Local;

    /// The response has only the groups and topics that the caller may describe.
    fn access(&self) -> Access<'_> {
        Access::PerItem
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl LocalCall for v1::ListGroupsRequest {
    async fn handle(
        mut self,
        service: &GroupService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let node = &service.node;
        node.refuse_when_stopping()?;
        // The result of a selection depends on groups that other callers may not see.
        if !node.may_everything(origin.caller()) {
            self.selection = None;
        }
        let selected = match &self.selection {
            Some(selection) => select(node, selection),
            None => HashMap::new(),
        };
        let query = GroupQuery {
            request: self,
            selected,
        };
        let mut list = merge(list_coordinated::<ListPart>(node, &query, &origin).await?);
        list.groups
            .retain(|group| node.sees(&origin, Resource::Group(&group.group_id)));
        list.idle_groups
            .retain(|group| node.sees(&origin, Resource::Group(&group.group_id)));
        for group in &mut list.idle_groups {
            group
                .topics
                .retain(|offsets| node.sees(&origin, Resource::Topic(&offsets.topic)));
        }
        Ok(list)
    }
}

impl Listing for ListPart {
    type Request = v1::ListGroupsRequest;
    type Source = GroupQuery;

    fn request(query: &GroupQuery) -> Self::Request {
        query.request.clone()
    }

    fn led(node: &Node, query: &GroupQuery, coordinator: &Coordinator) -> Option<Vec<Self>> {
        let metadata = node.state();
        let list = coordinator.look(|state| {
            let Some(selected) = query.selected.get(&coordinator.raft_group()) else {
                return query.list(&metadata, state.groups());
            };
            let ids = selected.ids.iter();
            let groups = ids.filter_map(|id| Some((id, state.group(id)?)));
            v1::ListGroupsResponse {
                omitted_lags: selected.omitted_lags,
                ..query.list(&metadata, groups)
            }
        });
        Some(vec![Self(list)])
    }

    fn read(response: Response<v1::ListGroupsResponse>) -> Listed<Self> {
        let response = response.into_inner();
        Listed {
            coordinators: response.coordinators as usize,
            parts: vec![Self(response)],
        }
    }
}

impl GroupQuery {
    fn list<'a>(
        &self,
        metadata: &MetadataState,
        groups: impl Iterator<Item = (&'a GroupId, &'a Group)>,
    ) -> v1::ListGroupsResponse {
        let mut list = v1::ListGroupsResponse::default();
        let mut idle_bytes = 0;
        for (id, group) in groups {
            if self.request.with_idle_offsets
                && group.members().is_empty()
                && idle_bytes < IDLE_GROUPS_BYTES_MAX
            {
                let idle = idle_message(metadata, id, group);
                idle_bytes += encoded_bytes_max(&idle);
                if idle_bytes <= IDLE_GROUPS_BYTES_MAX {
                    list.idle_groups.push(idle);
                    continue;
                }
            }
            list.groups.push(summary(id, group));
        }
        list
    }
}

fn idle_message(metadata: &MetadataState, id: &GroupId, group: &Group) -> v1::IdleGroup {
    let topics = group.topics().filter_map(|topic| {
        let index = PartitionIndex::new(0);
        let (partitions, offsets) = group
            .offsets()
            .range(PartitionId { topic, index }..)
            .take_while(|(partition, _)| partition.topic == topic)
            .map(|(partition, committed)| (partition.index.get(), committed.offset.get()))
            .unzip();
        Some(v1::OffsetsInTopic {
            topic: metadata.topic(topic)?.name.to_string(),
            partitions,
            offsets,
        })
    });
    let times = group.offsets().values().map(|offset| offset.committed_at);
    v1::IdleGroup {
        group_id: id.to_string(),
        topics: topics.collect(),
        committed_at_ms: times.max().map(Timestamp::as_millis),
    }
}

fn encoded_bytes_max(group: &v1::IdleGroup) -> usize {
    /// For one offset with its partition, or for the tags, lengths and numbers of one message.
    const ITEM_BYTES: usize = 16;
    let topics = group.topics.iter();
    let topics = topics.map(|topic| topic.topic.len() + ITEM_BYTES * (1 + topic.offsets.len()));
    group.group_id.len() + ITEM_BYTES + topics.sum::<usize>()
}

fn merge(listed: Listed<ListPart>) -> v1::ListGroupsResponse {
    let mut groups = Vec::new();
    let mut idle_groups = Vec::new();
    let mut omitted_lags = 0;
    for ListPart(part) in listed.parts {
        groups.extend(part.groups);
        idle_groups.extend(part.idle_groups);
        omitted_lags += part.omitted_lags;
    }
    // Two nodes can list a coordinator whose leader changes.
    groups.sort_by(|a, b| a.group_id.cmp(&b.group_id));
    groups.dedup_by(|a, b| a.group_id == b.group_id);
    idle_groups.sort_by(|a, b| a.group_id.cmp(&b.group_id));
    idle_groups.dedup_by(|a, b| a.group_id == b.group_id);
    idle_groups.retain(|idle| {
        groups
            .binary_search_by(|group| group.group_id.cmp(&idle.group_id))
            .is_err()
    });
    v1::ListGroupsResponse {
        groups,
        coordinators: listed.coordinators as u32,
        idle_groups,
        omitted_lags,
    }
}
