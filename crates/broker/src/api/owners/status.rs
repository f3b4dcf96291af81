//! Whether the owner of work has the rights that it needs.

use std::collections::BTreeSet;

use flotilla_protocol::v1;
use flotilla_state::metadata::{MetadataState, Work, WorkId, WorkKind};
use flotilla_types::{Principal, PrincipalKind};

use super::needs::{Need, needs};
use super::rights::Rights;
use crate::core::node::Node;

/// The owner, and whether the work may run. Scopes and claims are only included `for_node`.
pub(crate) fn owner_message(
    node: &Node,
    state: &MetadataState,
    id: &WorkId,
    work: &Work,
    for_node: bool,
) -> v1::WorkOwner {
    let owner = node.owner_of(work);
    let mut message = v1::WorkOwner {
        name: owner_name(&owner),
        ..v1::WorkOwner::default()
    };
    let is_limited = !node.may_everything(&owner);
    let needs = if is_limited {
        needs(node, state, id, work)
    } else {
        BTreeSet::new()
    };
    let rights = Rights::of(node, &owner);
    let (covered, missing): (Vec<_>, Vec<_>) =
        needs.into_iter().partition(|need| rights.cover(need));
    let has_lost_key = has_lost_key(node, &owner);
    message.refusal = if has_lost_key {
        Some(refusal(
            id,
            &format!("the API key of its owner {owner} was deleted: create it again"),
        ))
    } else {
        let stopping = missing.iter().find(|need| !rights.let_run(work, need));
        stopping.map(|need| {
            let remedy = if rights.are_denied(need) {
                "revoke the rule that denies it"
            } else {
                "grant that"
            };
            refusal(
                id,
                &format!("its owner {owner} is not allowed to {need}: {remedy}"),
            )
        })
    };
    let grantable = missing.iter().filter(|need| !rights.are_denied(need));
    let rules = grantable.filter_map(Need::rule);
    message.missing_rules = rules.map(|rule| format!("{owner} {rule}")).collect();
    if for_node {
        let secrets = covered.into_iter().filter(|_| !has_lost_key);
        let secrets = secrets.filter_map(|need| match need {
            Need::Secret(name) => Some(name),
            _ => None,
        });
        let claims = owner.claims();
        message.secrets = secrets.collect();
        message.scopes = owner.scopes().map(str::to_owned).collect();
        message.claims = claims
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .collect();
        message.is_restricted = is_limited && work.owner.is_some();
        // The owner itself would be refused.
        if message.refusal.is_none() && missing.iter().any(|need| rights.cover_by_wildcard(need)) {
            message.name = owner_name(&Principal::node());
        }
        // Only a connector tests rights itself.
        if is_limited && id.kind == WorkKind::Connector {
            message.access_version = state.access_version();
        }
    }
    message
}

/// Increases whenever work of this kind or the rights of its owners may have changed.
pub(crate) fn watched_version(node: &Node, state: &MetadataState, kind: WorkKind) -> u64 {
    let work = match kind {
        // The ids of messages depend on the format level. The topic and the dead-letter topic can be replaced.
        WorkKind::Subscription => state
            .work()
            .version()
            .saturating_add(state.format_level().get().into())
            .saturating_add(state.topics_version()),
        WorkKind::Connector => state.work().version(),
    };
    if node.authenticator.is_none() {
        return work;
    }
    work.saturating_add(state.access_version())
}

pub(super) fn has_lost_key(node: &Node, owner: &Principal) -> bool {
    (node.authenticator.as_ref()).is_some_and(|authenticator| authenticator.has_lost_key(owner))
}

fn owner_name(owner: &Principal) -> String {
    match owner.kind() {
        PrincipalKind::Node => Principal::ADMINISTRATORS.to_owned(),
        _ => owner.to_string(),
    }
}

fn refusal(WorkId { kind, name }: &WorkId, problem: &str) -> String {
    format!("{problem}, or choose another owner with `flotilla {kind} set-owner {name}`")
}
