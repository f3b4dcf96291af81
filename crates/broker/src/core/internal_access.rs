//! Access to the topics, groups and jobs of the cluster itself.
//!
//! Nodes act on what they find there with their own rights. A client that could write it would act for every other caller.

use flotilla_protocol::InternalUse;
use flotilla_state::access::{AccessAction, Resource};
use flotilla_types::{Principal, PrincipalKind};

use crate::core::node::Node;

/// Why no rule allows access to an internal name that is open to rules.
pub(crate) const NOT_NAMED: &str =
    "no access rule names it, and wildcards do not match internal names";

/// The reason if the caller may not do this to something internal, whatever the rules say.
pub(crate) fn refusal(
    node: &Node,
    caller: &Principal,
    action: AccessAction,
    resource: Resource<'_>,
) -> Option<&'static str> {
    use AccessAction::{Alter, Consume, Create, Describe, Publish};
    let used = use_of(resource)?;
    if node.authenticator.is_none() || caller.kind() == PrincipalKind::Node {
        return None;
    }
    match (used, action) {
        (_, Create) => Some("names that begin with `_flotilla.` are reserved for the cluster"),
        (_, Describe) | (InternalUse::Service(_), _) | (InternalUse::AuditLog, Consume) => None,
        (InternalUse::AuditLog, Publish) => Some("only nodes can publish to the audit log"),
        (InternalUse::AuditLog, _) if node.may(caller, Alter, Resource::Access) => None,
        (InternalUse::AuditLog, _) => {
            Some("changing the audit log needs the right to alter access")
        }
        (_, Publish) => Some("only nodes can publish to an internal topic"),
        _ if node.may_everything(caller) => None,
        _ => Some("it is internal to the cluster, and only an administrator can do that"),
    }
}

/// Whether `describe cluster` allows this. It shows internal names, except those that reveal something that the caller may not
/// describe.
pub(crate) fn is_shown_with_cluster(
    node: &Node,
    caller: &Principal,
    action: AccessAction,
    resource: Resource<'_>,
) -> bool {
    let Some(used) = use_of(resource).filter(|_| action == AccessAction::Describe) else {
        return false;
    };
    let sees = |resource| node.may(caller, AccessAction::Describe, resource);
    sees(Resource::Cluster)
        && match used {
            InternalUse::AuditLog | InternalUse::Cluster => true,
            InternalUse::Service(name) => sees(Resource::Service(name)),
            InternalUse::Subscription(name) => sees(Resource::Group(name)),
            InternalUse::Connector(name) => sees(Resource::Connector(name)),
            _ => false,
        }
}

fn use_of(resource: Resource<'_>) -> Option<InternalUse<'_>> {
    InternalUse::of(resource.name()).filter(|_| resource.is_internal())
}
