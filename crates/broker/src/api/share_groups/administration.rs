//! The calls with which Kafka's tools list, move and delete share groups.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_config::SubscriptionSettings;
use flotilla_protocol::internal::v1::{self as internal, Refusal};
use flotilla_protocol::v1::subscription_request::rewind::To;
use flotilla_protocol::v1::subscription_request::{Kind, Offsets, Rewind};
use flotilla_protocol::{ApiError, v1};
use flotilla_state::access::{AccessAction, Resource};
use flotilla_state::metadata::{MetadataState, Work, WorkId, WorkKind};
use flotilla_types::{ErrorCode, GroupId, TopicName};
use tokio::time::timeout;

use super::opening::require_queue;
use super::service::{ShareGroupService, queue_for, queue_message};
use crate::api::share_settings;
use crate::api::stored_work::{is_implicit_queue, queues_of, share_group_of, topic_of};
use crate::api::subscriptions::{
    check_rewind, delete_subscription, read_work, start_offsets, write_request,
};
use crate::api::work::{CHANGE_TIMEOUT, request_work};
use crate::core::audit::Change;
use crate::core::call::{Access, Audit, Call, Local, LocalCall, route};
use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::core::{errors, majority};

impl Call for internal::ListShareGroupsRequest {
    type Service = ShareGroupService;
    type Route = Local;

    /// The response has only the groups that the caller may describe.
    fn access(&self) -> Access<'_> {
        Access::PerItem
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl LocalCall for internal::ListShareGroupsRequest {
    async fn handle(
        self,
        service: &ShareGroupService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let node = &service.node;
        majority::catch_up_to_read(node, &origin).await?;
        let state = node.state();
        let subscriptions = state.work().of_kind(WorkKind::Subscription);
        let groups: BTreeSet<_> = subscriptions
            .filter_map(|(_, work)| share_group_of(work))
            .collect();
        let seen = groups
            .into_iter()
            .filter(|group| node.sees(&origin, Resource::Group(group)));
        Ok(internal::ListShareGroupsResponse {
            group_ids: seen.map(str::to_owned).collect(),
        })
    }
}

impl Call for internal::MoveShareQueueRequest {
    type Service = ShareGroupService;
    type Route = Local;

    /// As for the offsets of a consumer group.
    fn access(&self) -> Access<'_> {
        Access::Needs(AccessAction::Consume, Resource::Group(&self.group_id))
    }

    fn audit(&self) -> Audit {
        let change = Change::new("MoveShareQueue", Resource::Group(&self.group_id));
        Audit::Entry(change.with("topic", &self.topic).with_all(&self.offsets))
    }

    fn amend_audit(change: Change, response: &Self::Response) -> Option<Change> {
        (response.refusal() == Refusal::None).then_some(change)
    }
}

impl LocalCall for internal::MoveShareQueueRequest {
    async fn handle(
        self,
        service: &ShareGroupService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let node = &*service.node;
        let group = GroupId::parse(&self.group_id)?;
        let topic = TopicName::parse(&self.topic)?;
        let mut outcome = internal::KafkaOutcome::default();
        if !node.may(
            origin.caller(),
            AccessAction::Consume,
            Resource::Topic(&self.topic),
        ) {
            outcome.set_refusal(Refusal::TopicDenied);
            return Ok(outcome);
        }
        require_empty(service, &group).await?;
        refuse_consumer_group(service, &group).await?;
        require_queue(node, &group, &topic, self.creates, &origin).await?;
        let state = node.state();
        let (id, _) = queue_for(&state, group.as_str(), &self.topic)
            .ok_or_else(|| errors::unknown_group(&group))?;
        move_queue(node, id, self.offsets, &origin).await?;
        Ok(outcome)
    }
}

impl Call for internal::DeleteShareQueuesRequest {
    type Service = ShareGroupService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        Access::Needs(AccessAction::Delete, Resource::Group(&self.group_id))
    }

    fn audit(&self) -> Audit {
        let change = Change::new("DeleteShareQueues", Resource::Group(&self.group_id));
        Audit::Entry(change.with_some("topic", self.topic.as_ref()))
    }
}

impl LocalCall for internal::DeleteShareQueuesRequest {
    async fn handle(
        self,
        service: &ShareGroupService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let node = &*service.node;
        let group = GroupId::parse(&self.group_id)?;
        node.catch_up().await?;
        let state = node.state();
        let mut queues: Vec<_> = queues_of(&state, group.as_str()).collect();
        if queues.is_empty() {
            return Err(errors::unknown_group(&group));
        }
        require_empty(service, &group).await?;
        queues.retain(|(_, work)| {
            self.topic
                .as_ref()
                .is_none_or(|topic| topic == topic_of(work))
        });
        let mut response = internal::ShareQueues::default();
        for (id, work) in queues {
            let queue = queue_message(&state, id, work);
            if is_replaceable(&state, &group, id, work)? {
                Box::pin(delete_subscription(node, &id.name, &origin)).await?;
                tracing::info!(subscription = %id.name, %group, by = %origin.caller(), "subscription deleted");
            } else {
                Box::pin(restart_queue(node, &group, id, &queue, &origin)).await?;
                tracing::info!(subscription = %id.name, %group, by = %origin.caller(), "a declared queue has forgotten its position");
            }
            response.queues.push(queue);
        }
        Ok(response)
    }
}

/// Whether the next member would create a queue with the same settings.
fn is_replaceable(
    state: &MetadataState,
    group: &GroupId,
    id: &WorkId,
    work: &Work,
) -> Result<bool, ApiError> {
    let (_, settings) = read_work(work)?;
    let config = share_settings::queue_config(state, group, topic_of(work));
    let entries = config
        .iter()
        .map(|(key, value)| (key.as_str(), value.as_str()));
    let mut fresh =
        SubscriptionSettings::parse(entries).map_err(|error| errors::invalid(error.to_string()))?;
    // This depends on the release that has created the queue.
    fresh.delivery.saves_expiring_unused = settings.delivery.saves_expiring_unused;
    Ok(is_implicit_queue(id, work) && settings == fresh)
}

/// Moves a queue to where a new queue of the group would start.
async fn restart_queue(
    node: &Node,
    group: &GroupId,
    id: &WorkId,
    queue: &internal::ShareQueue,
    origin: &Origin,
) -> Result<(), ApiError> {
    let count = queue.partition_count;
    // A queue whose topic was deleted has no position.
    if count == 0 {
        return Ok(());
    }
    let topic = TopicName::parse(&queue.topic)?;
    let start = share_settings::start(&node.state(), group, node.now());
    let mut offsets: BTreeMap<_, _> = (0..count).map(|partition| (partition, 0)).collect();
    offsets.extend(start_offsets(node, &topic, count, start, origin).await?);
    move_queue(node, id, offsets, origin).await
}

/// Returns when the queue is at these offsets.
async fn move_queue(
    node: &Node,
    id: &WorkId,
    offsets: BTreeMap<u32, u64>,
    origin: &Origin,
) -> Result<(), ApiError> {
    let to = Some(To::Offsets(Offsets { offsets }));
    let skip = v1::SubscriptionRequest {
        kind: Some(Kind::Skip(Rewind { to })),
    };
    check_rewind(node, &id.name, &skip, origin).await?;
    let number = request_work(node, id.clone(), &write_request(&skip)?, origin).await?;
    let is_listed = |state: &MetadataState| {
        state
            .work()
            .get(id)
            .is_some_and(|work| work.requests.contains_key(&number))
    };
    let mut states = node.watch_state();
    if timeout(CHANGE_TIMEOUT, states.wait_for(|state| !is_listed(state)))
        .await
        .is_err()
    {
        let message = format!(
            "queue {} moves to the offsets when a node delivers it",
            id.name
        );
        return Err(ApiError::new(ErrorCode::Timeout, message));
    }
    Ok(())
}

async fn require_empty(service: &ShareGroupService, group: &GroupId) -> Result<(), ApiError> {
    let group_id = group.to_string();
    let describe = internal::DescribeShareGroupRequest { group_id };
    let members = match route(service, describe, Origin::default()).await {
        Ok(described) => described.members.len(),
        Err(error) if error.code == ErrorCode::UnknownGroup => 0,
        Err(error) => return Err(error),
    };
    if members == 0 {
        return Ok(());
    }
    let message = format!("share group {group} has {members} members: stop them first");
    Err(ApiError::new(ErrorCode::GroupNotEmpty, message))
}

/// A queue for its id would keep the members of a consumer group from joining again.
async fn refuse_consumer_group(
    service: &ShareGroupService,
    group: &GroupId,
) -> Result<(), ApiError> {
    if queues_of(&service.node.state(), group.as_str())
        .next()
        .is_some()
    {
        return Ok(());
    }
    let group_id = group.to_string();
    let describe = internal::DescribeKafkaGroupRequest { group_id };
    match route(&*service.groups, describe, Origin::default()).await {
        Ok(_) => {
            let message = format!("{group} is a consumer group, not a share group");
            Err(ApiError::new(ErrorCode::UnknownGroup, message))
        }
        Err(error) if error.code == ErrorCode::UnknownGroup => Ok(()),
        Err(error) => Err(error),
    }
}
