//! Finds the queues for the topics of a member, and creates those that are missing.

use std::collections::BTreeMap;

use flotilla_protocol::internal::v1::{self as internal, Refusal};
use flotilla_protocol::{ApiError, dead_letter_topic, progress_topic, v1};
use flotilla_state::access::{AccessAction, Resource};
use flotilla_state::metadata::{MetadataState, Topic, Work, WorkId};
use flotilla_types::{ErrorCode, GroupId, TopicName, WorkName};

use super::service::{ShareGroupService, queue_for, queue_message};
use crate::api::owners::{authorize_repetition, owner_message};
use crate::api::share_settings;
use crate::api::stored_work::{
    implicit_queue_name, is_implicit_queue, is_queue, queues_of, topic_of,
};
use crate::api::subscriptions::{create_subscription, work_id};
use crate::api::work::number_work;
use crate::core::audit::Change;
use crate::core::call::{Access, Audit, Call, Local, LocalCall};
use crate::core::errors;
use crate::core::node::Node;
use crate::core::origin::Origin;

/// How many names are tried for a new queue.
const NAMES_MAX: u32 = 1_000;

impl Call for internal::OpenShareQueuesRequest {
    type Service = ShareGroupService;
    type Route = Local;

    /// As in Kafka, the right to consume is enough to create the state of a group.
    fn access(&self) -> Access<'_> {
        Access::Needs(AccessAction::Consume, Resource::Group(&self.group_id))
    }

    fn audit(&self) -> Audit {
        let change = || Change::new("CreateShareQueues", Resource::Group(&self.group_id));
        self.creates.then(change).into()
    }

    fn amend_audit(change: Change, response: &Self::Response) -> Option<Change> {
        (!response.created.is_empty()).then(|| change.with_list("subscriptions", &response.created))
    }
}

impl LocalCall for internal::OpenShareQueuesRequest {
    async fn handle(
        self,
        service: &ShareGroupService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let node = &*service.node;
        let group = GroupId::parse(&self.group_id)?;
        node.require_queues().await?;
        let mut response = internal::ShareQueues {
            heartbeat_interval_ms: share_settings::heartbeat_interval_ms(&node.state(), &group),
            refuses_renewals: share_settings::refuses_renewals(&node.state(), &group),
            ..internal::ShareQueues::default()
        };
        // As in Kafka, a name that no topic can have is not an error.
        let topics = self
            .topics
            .iter()
            .filter_map(|name| TopicName::parse(name).ok());
        let topics: Vec<_> = topics.collect();
        let may_consume = |topic: &str| {
            node.may(
                origin.caller(),
                AccessAction::Consume,
                Resource::Topic(topic),
            )
        };
        if !topics.iter().all(|topic| may_consume(topic.as_str())) {
            response.set_refusal(Refusal::TopicDenied);
            return Ok(response);
        }
        for topic in &topics {
            if node.state().topic_named(topic).is_none() {
                continue;
            }
            let created = require_queue(node, &group, topic, self.creates, &origin).await?;
            response
                .created
                .extend(created.map(|name| name.to_string()));
            let state = node.state();
            if let Some((id, work)) = queue_for(&state, group.as_str(), topic.as_str()) {
                replace_refused_owner(node, &state, id, work, &origin).await;
                let leaders = state
                    .topic_named(topic)
                    .map(|topic| other_leaders(node, topic));
                let partitions = state
                    .topic_named(topic)
                    .into_iter()
                    .flat_map(|topic| &topic.partitions);
                response.queues.push(internal::ShareQueue {
                    other_leaders: leaders.unwrap_or_default(),
                    raft_groups: partitions
                        .map(|partition| partition.raft_group.get())
                        .collect(),
                    ..queue_message(&state, id, work)
                });
            }
        }
        let state = node.state();
        if self.lists_watchable && state.format_level() >= share_settings::LATER_LEVEL {
            let queues =
                queues_of(&state, group.as_str()).filter(|(_, work)| may_consume(topic_of(work)));
            response.watchable = queues.map(|(id, _)| id.name.to_string()).collect();
        }
        Ok(response)
    }
}

/// The partitions that other nodes lead, as far as the replicas of this node know.
fn other_leaders(node: &Node, topic: &Topic) -> BTreeMap<u32, internal::ShareLeader> {
    let leaders = (0..)
        .zip(&topic.partitions)
        .filter_map(|(index, partition)| {
            let leadership = node.raft.partition(partition.raft_group)?.leadership();
            let leader = internal::ShareLeader {
                node: leadership.leader.filter(|leader| *leader != node.id)?.get(),
                epoch: leadership.epoch.get(),
            };
            Some((index, leader))
        });
    leaders.collect()
}

/// Returns the name of the queue if this call has created it.
pub(super) async fn require_queue(
    node: &Node,
    group: &GroupId,
    topic: &TopicName,
    creates: bool,
    origin: &Origin,
) -> Result<Option<WorkName>, ApiError> {
    let exists = || queue_for(&node.state(), group.as_str(), topic.as_str()).is_some();
    if exists() {
        return Ok(None);
    }
    node.catch_up().await?;
    let state = node.state();
    if queue_for(&state, group.as_str(), topic.as_str()).is_some() {
        return Ok(None);
    }
    if group.as_str() == "off" {
        let message = "share_group=off means that a queue has no group: choose another id for the share group";
        return Err(errors::invalid(message));
    }
    if !creates {
        let message = format!(
            "share group {group} has no queue for topic {topic}: flotilla subscription create NAME --topic {topic} --pull \
             --config share_group={group}"
        );
        return Err(ApiError::new(ErrorCode::UnknownSubscription, message));
    }
    let request = v1::CreateSubscriptionRequest {
        name: free_name(node, &state, group, topic, origin)?.to_string(),
        topic: topic.to_string(),
        config: share_settings::queue_config(&state, group, topic.as_str()),
        start: share_settings::start(&state, group, node.now()),
    };
    match Box::pin(create_subscription(node, request, origin)).await {
        Ok(name) => {
            if names_queue(&state, group, topic) {
                tracing::warn!(%group, %topic, subscription = %name, "the id of a share group is the name of a queue, but the group has got a second queue: `flotilla doctor` shows how to use the first");
            }
            Ok(Some(name))
        }
        // Another member was faster.
        Err(_) if exists() => Ok(None),
        Err(error) => Err(error),
    }
}

fn names_queue(state: &MetadataState, group: &GroupId, topic: &TopicName) -> bool {
    WorkName::parse(group.as_str()).is_ok_and(|name| {
        let id = work_id(name);
        state
            .work()
            .get(&id)
            .is_some_and(|work| is_queue(work) && topic_of(work) == topic.as_str())
    })
}

/// A dead-letter topic outlasts its queue, and is used again only by a caller that has the rights to it.
fn free_name(
    node: &Node,
    state: &MetadataState,
    group: &GroupId,
    topic: &TopicName,
    origin: &Origin,
) -> Result<WorkName, ApiError> {
    let first = implicit_queue_name(group.as_str(), topic.as_str());
    let numbered = (2..=NAMES_MAX).map(|number| format!("{first}-{number}"));
    for name in [first.clone()].into_iter().chain(numbered) {
        let name = WorkName::parse(&name)?;
        let letters = dead_letter_topic(&name);
        let may = |action| node.may(origin.caller(), action, Resource::Topic(letters.as_str()));
        let has_letters = state.topic_named(&letters).is_none()
            || (may(AccessAction::Publish) && may(AccessAction::Consume));
        let is_unused = state.work().get(&work_id(name.clone())).is_none()
            && state.topic_named(&progress_topic(&name)).is_none();
        if has_letters && is_unused {
            return Ok(name);
        }
    }
    Err(errors::invalid(format!(
        "all names for the queue {first} are taken: delete the unused topics {first}-*_errors"
    )))
}

/// A queue that a member has created must not stop when that member loses its access, so the next one takes it over.
async fn replace_refused_owner(
    node: &Node,
    state: &MetadataState,
    id: &WorkId,
    work: &Work,
    origin: &Origin,
) {
    if !is_implicit_queue(id, work)
        || owner_message(node, state, id, work, false)
            .refusal
            .is_none()
    {
        return;
    }
    let transferred = match authorize_repetition(node, id, origin) {
        Ok(Some(transfer)) => number_work(node, transfer).await,
        Ok(None) => return,
        Err(error) => Err(error),
    };
    match transferred {
        Ok(_) => {
            tracing::info!(subscription = %id.name, owner = %origin.caller(), "a member has replaced the owner of its queue")
        }
        Err(error) => {
            tracing::debug!(subscription = %id.name, %error, "a member cannot replace the owner of its queue")
        }
    }
}
