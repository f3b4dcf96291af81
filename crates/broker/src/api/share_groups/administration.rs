//! The calls with which Kafka's tools list, move and delete share groups.

use std::collections::BTreeSet;

use flotilla_protocol::internal::v1::{self as internal, Refusal};
use flotilla_protocol::v1::subscription_request::rewind::To;
use flotilla_protocol::v1::subscription_request::{Kind, Offsets, Rewind};
use flotilla_protocol::{ApiError, v1};
use flotilla_state::access::{AccessAction, Resource};
use flotilla_state::metadata::{MetadataState, WorkKind};
use flotilla_types::{ErrorCode, GroupId, TopicName};
use tokio::time::timeout;

use super::opening::require_queue;
use super::service::{ShareGroupService, queue_for, queue_message};
use crate::api::stored_work::{queues_of, share_group_of, topic_of};
use crate::api::subscriptions::{check_rewind, delete_subscription, write_request};
use crate::api::work::{CHANGE_TIMEOUT, request_work};
use crate::core::audit::Change;
use crate::core::call::{Access, Audit, Call, Local, LocalCall, route};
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
        let to = Some(To::Offsets(Offsets {
            offsets: self.offsets,
        }));
        let skip = v1::SubscriptionRequest {
            kind: Some(Kind::Skip(Rewind { to })),
        };
        check_rewind(node, &id.name, &skip, &origin).await?;
        let number = request_work(node, id.clone(), &write_request(&skip)?, &origin).await?;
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
            Box::pin(delete_subscription(node, &id.name, &origin)).await?;
            tracing::info!(subscription = %id.name, %group, by = %origin.caller(), "subscription deleted");
            response.queues.push(queue_message(&state, id, work));
        }
        Ok(response)
    }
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
