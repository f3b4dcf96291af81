//! The names that the cluster reserves for its own topics, consumer groups and jobs.

use crate::NodeId;

/// The start of every reserved name.
pub const PREFIX: &str = "_flotilla.";

/// The topic of the audit log.
pub const AUDIT_TOPIC: &str = "_flotilla.audit";

/// In descriptions of the cluster, it replaces the topics that the caller may not describe. No such topic exists.
pub const HIDDEN_TOPIC: &str = "_flotilla.hidden";

/// The client name under which a node owns the jobs of the cluster.
pub fn job_owner_name(node: NodeId) -> String {
    format!("node {node}")
}

/// The inverse of [`job_owner_name`].
pub fn job_owner_node(client_name: &str) -> Option<NodeId> {
    let id = client_name.strip_prefix("node ")?;
    id.parse().ok().map(NodeId::new)
}
