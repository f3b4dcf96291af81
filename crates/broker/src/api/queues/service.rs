//! The state of the `Queues` service, and who may use a queue.

use std::sync::Arc;

use flotilla_local::LocalQueues;
use flotilla_protocol::ApiError;
use flotilla_state::access::{AccessAction, Resource};
use flotilla_state::metadata::Work;
use flotilla_types::WorkName;

use super::owners::Owners;
use crate::api::stored_work::{is_queue, share_group_of, topic_of};
use crate::api::subscriptions::{unknown_subscription, work_id};
use crate::core::call::ApiService;
use crate::core::errors;
use crate::core::node::Node;
use crate::core::origin::Origin;

pub(crate) struct QueueService {
    pub(super) node: Arc<Node>,
    pub(crate) local: LocalQueues,
    pub(super) owners: Owners,
}

impl QueueService {
    pub(crate) fn new(node: Arc<Node>) -> Self {
        Self {
            node,
            local: LocalQueues::default(),
            owners: Owners::default(),
        }
    }

    /// Fails unless the queue exists, and the caller may perform the action on it.
    pub(super) async fn allow(
        &self,
        name: &WorkName,
        action: AccessAction,
        origin: &Origin,
    ) -> Result<(), ApiError> {
        let node = &self.node;
        let id = work_id(name.clone());
        if !node.state().work().get(&id).is_some_and(is_queue) {
            // Only a caller that may know the name causes work for the metadata group.
            node.require_some_rule(origin)?;
            node.catch_up().await?;
        }
        let state = node.state();
        let work = state.work().get(&id);
        // The rules of a share group apply to its queues. A denial of either name overrides the other.
        let queue = Resource::Group(name.as_str());
        let group = work.and_then(share_group_of).map_or(queue, Resource::Group);
        let is_denied = |resource| {
            state
                .access_rules()
                .denial(origin.caller(), action, resource)
                .is_some()
        };
        let uses_group =
            is_denied(group) || (!is_denied(queue) && node.may(origin.caller(), action, group));
        node.allow(origin, action, if uses_group { group } else { queue })?;
        let work = work.ok_or_else(|| unknown_subscription(name))?;
        if action == AccessAction::Consume {
            node.allow(origin, action, Resource::Topic(topic_of(work)))?;
        }
        require_queue(name, work)
    }
}

impl ApiService for QueueService {
    fn node(&self) -> &Node {
        &self.node
    }
}

fn require_queue(name: &WorkName, work: &Work) -> Result<(), ApiError> {
    if is_queue(work) {
        return Ok(());
    }
    Err(errors::invalid(format!(
        "subscription {name} sends its messages to an endpoint: create another one with delivery=pull, or run \
         `flotilla subscription alter {name} --pull`"
    )))
}
