//! The state of the `Queues` service, and who may use a queue.

use std::sync::Arc;

use flotilla_local::{LocalQueues, QueueFormat};
use flotilla_protocol::ApiError;
use flotilla_state::access::{AccessAction, Resource};
use flotilla_state::metadata::{FormatLevel, MetadataState, Work};
use flotilla_types::WorkName;
use tokio::sync::watch;

use super::owners::Owners;
use crate::api::stored_work::{is_implicit_queue, is_queue, share_group_of, topic_of};
use crate::api::subscriptions::{unknown_subscription, work_id};
use crate::core::call::ApiService;
use crate::core::errors;
use crate::core::node::Node;
use crate::core::origin::Origin;

/// Saved leases, deferrals and the calls for retries need this level.
const SAVED_LEASES_LEVEL: FormatLevel = FormatLevel::new(4);

/// Clones share the state.
#[derive(Clone)]
pub(crate) struct QueueService {
    pub(super) node: Arc<Node>,
    pub(crate) local: LocalQueues,
    pub(super) owners: Arc<Owners>,
}

#[derive(Debug)]
struct ClusterFormat(watch::Receiver<Arc<MetadataState>>);

impl QueueService {
    pub(crate) fn new(node: Arc<Node>) -> Self {
        Self {
            local: LocalQueues::new(Arc::new(ClusterFormat(node.watch_state()))),
            node,
            owners: Arc::default(),
        }
    }

    /// Refuses a feature that a node of 0.3.0 would not understand, with an error that clients do not retry.
    pub(super) async fn require_upgrade(&self, feature: &str) -> Result<(), ApiError> {
        self.node
            .require_level_without_retry(SAVED_LEASES_LEVEL, feature)
            .await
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
        let rules = state.access_rules();
        let caller = origin.caller();
        // For Kafka's ACLs, the derived name of an implicit queue is that of another group.
        let queue_denial = if work.is_some_and(|work| is_implicit_queue(&id, work)) {
            rules.native_denial(caller, action, queue)
        } else {
            rules.denial(caller, action, queue)
        };
        let uses_group = rules.denial(caller, action, group).is_some()
            || (queue_denial.is_none() && node.may(caller, action, group));
        node.allow(origin, action, if uses_group { group } else { queue })?;
        let work = work.ok_or_else(|| unknown_subscription(name))?;
        if action == AccessAction::Consume {
            node.allow(origin, action, Resource::Topic(topic_of(work)))?;
        }
        require_queue(name, work)
    }
}

impl QueueFormat for ClusterFormat {
    fn has_saved_leases(&self) -> bool {
        self.0.borrow().format_level() >= SAVED_LEASES_LEVEL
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
