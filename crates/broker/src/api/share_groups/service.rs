//! The state of the `ShareGroups` service, and its view of queues.

use std::sync::Arc;

use flotilla_batch::TimestampType;
use flotilla_protocol::internal::v1 as internal;
use flotilla_state::metadata::{MetadataState, Work, WorkId};
use flotilla_types::TopicName;

use super::members::Members;
use crate::api::groups::GroupService;
use crate::api::stored_work::{queues_of, topic_of};
use crate::core::call::ApiService;
use crate::core::node::Node;

pub(crate) struct ShareGroupService {
    pub(super) node: Arc<Node>,
    pub(super) groups: Arc<GroupService>,
    pub(super) members: Members,
}

impl ShareGroupService {
    pub(crate) fn new(node: Arc<Node>, groups: Arc<GroupService>) -> Self {
        let members = Members::default();
        Self {
            node,
            groups,
            members,
        }
    }
}

impl ApiService for ShareGroupService {
    fn node(&self) -> &Node {
        &self.node
    }
}

/// If a topics file has declared two at once, the first by name.
pub(super) fn queue_for<'a>(
    state: &'a MetadataState,
    group: &'a str,
    topic: &str,
) -> Option<(&'a WorkId, &'a Work)> {
    queues_of(state, group).find(|(_, work)| topic_of(work) == topic)
}

pub(super) fn queue_message(
    state: &MetadataState,
    id: &WorkId,
    work: &Work,
) -> internal::ShareQueue {
    let name = TopicName::parse(topic_of(work)).ok();
    let topic = name.and_then(|name| state.topic_named(&name));
    let lease_ms = work.config.get("attempt_timeout_ms");
    internal::ShareQueue {
        queue: id.name.to_string(),
        topic: topic_of(work).to_owned(),
        topic_id: topic.map_or(0, |topic| topic.id.get()),
        partition_count: topic.map_or(0, |topic| topic.partition_count()),
        lease_ms: lease_ms
            .and_then(|text| text.parse().ok())
            .unwrap_or_default(),
        has_append_time: topic
            .is_some_and(|topic| topic.config.timestamp_type == TimestampType::LogAppend),
        ..internal::ShareQueue::default()
    }
}
