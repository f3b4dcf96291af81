//! The checks that Kafka makes and access rules do not, for example before it names a coordinator.
//!
//! A caller with other rules than ACLs keeps what those allow, unless an ACL denies it.

use flotilla_local::{AclDecision, AclTarget};
use flotilla_state::access::{AclVerdict, Resource};
use flotilla_types::Principal;
use flotilla_types::kafka_acl::AclOperation;

use crate::core::node::Node;

/// The setting `auth.kafka_acls`.
pub(crate) fn is_on(node: &Node) -> bool {
    let authenticator = node.authenticator.as_ref();
    authenticator.is_some_and(|authenticator| authenticator.config.kafka_acls)
}

/// Stored ACLs apply even if the setting is off.
pub(crate) fn are_used(node: &Node) -> bool {
    is_on(node) || (node.authenticator.is_some() && !node.state().access_rules().acls().is_empty())
}

pub(crate) fn decide(
    node: &Node,
    caller: &Principal,
    operation: AclOperation,
    target: AclTarget<'_>,
) -> AclDecision {
    // A node that starts may have earlier ACLs, and clients do not retry after a refusal.
    if !are_used(node) || node.may_everything(caller) || !node.has_current_rules() {
        return AclDecision::LeftToRules;
    }
    let state = node.state();
    let rules = state.access_rules();
    let on = |resource| rules.acls().authorize(caller, operation, resource);
    let verdict = match target {
        AclTarget::Topic(name) => on(Resource::Topic(name)),
        AclTarget::AnyTopic => rules.acls().authorize_any_topic(caller, operation),
        AclTarget::Group(id) => on(Resource::Group(id)),
        AclTarget::TransactionalId(id) => on(Resource::Transaction(id)),
        AclTarget::Cluster => on(Resource::Cluster),
    };
    match verdict {
        AclVerdict::Allowed(_) => AclDecision::Allowed,
        AclVerdict::NoMatch if rules.mention_natively(caller) => AclDecision::LeftToRules,
        AclVerdict::NoMatch | AclVerdict::Denied(_) => AclDecision::Refused,
    }
}
