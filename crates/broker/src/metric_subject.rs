//! Tells whether the thing that a label of a metric names still exists.

use flotilla_state::metadata::{WorkId, WorkKind};
use flotilla_types::{GroupId, WorkName};

use crate::core::node::Node;

/// A kind of thing that has series of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MetricSubject {
    Connector,
    Group,
    Principal,
    /// Also a queue.
    Subscription,
}

impl MetricSubject {
    pub(crate) fn exists(self, node: &Node, name: &str) -> bool {
        match self {
            Self::Connector => has_work(node, WorkKind::Connector, name),
            Self::Group => has_group(node, name),
            Self::Principal => node.usage.accounts.uses_label(name),
            Self::Subscription => has_work(node, WorkKind::Subscription, name),
        }
    }
}

fn has_work(node: &Node, kind: WorkKind, name: &str) -> bool {
    WorkName::parse(name)
        .is_ok_and(|name| node.state().work().get(&WorkId { kind, name }).is_some())
}

/// False if this node has no replica of the group's coordinator.
fn has_group(node: &Node, name: &str) -> bool {
    let state = node.state();
    let placed = state.coordinator_of(name);
    let Some(coordinator) = placed.and_then(|placed| node.raft.coordinator(placed.raft_group))
    else {
        return false;
    };
    GroupId::parse(name).is_ok_and(|group| coordinator.look(|state| state.group(&group).is_some()))
}
