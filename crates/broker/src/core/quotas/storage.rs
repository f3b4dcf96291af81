//! The quota on stored bytes.

use std::time::Duration;

use flotilla_config::QuotaKind;
use flotilla_protocol::ApiError;
use flotilla_state::access::AccessAction;
use flotilla_state::metadata::MetadataState;
use flotilla_types::{ErrorCode, Principal, TopicName};

use super::{is_exempt, topics_of};
use crate::core::access::is_same;
use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::core::usage::Sizes;

const KIND: QuotaKind = QuotaKind::StoredBytes;
const EXHAUSTED: &str = "quota-exhausted";
/// The condition is shown for this long after the last refusal.
const EXHAUSTED_PERIOD: Duration = Duration::from_secs(60);

/// Fails if the topic counts against a principal that has reached its quota.
pub(crate) fn admit(
    node: &Node,
    origin: &Origin,
    name: &TopicName,
    bytes: usize,
) -> Result<(), ApiError> {
    let Some(payer) = origin.payer().filter(|payer| !payer.account.is_exempt()) else {
        return Ok(());
    };
    let state = node.state();
    if state.quotas().is_empty() {
        return Ok(());
    }
    let Some(topic) = state.topic_named(name).filter(|topic| !topic.is_internal) else {
        return Ok(());
    };
    let owner = state.owner_of(topic);
    let other_owner = owner.filter(|owner| !is_same(owner, &payer.principal));
    let principal = other_owner.unwrap_or(&payer.principal);
    let limit = state.quotas().limits_of(principal).get(KIND);
    let Some(limit) = limit.filter(|_| !other_owner.is_some_and(|owner| is_exempt(node, owner)))
    else {
        return Ok(());
    };
    let storage = &node.usage.storage;
    let measure = || used_by(node, &state, principal, &storage.sizes());
    let Err(used) = storage.add(principal, bytes as u64, limit, measure) else {
        return Ok(());
    };
    payer.account.on_refused(KIND);
    let condition = format!("writes are refused, because {principal} has reached its quota {KIND}");
    (node.raft.conditions()).raise_for(
        EXHAUSTED,
        &principal.to_string(),
        condition,
        EXHAUSTED_PERIOD,
    );
    let message = match other_owner {
        Some(_) => {
            format!("the owner of topic {name} has reached its quota {KIND}: ask an administrator")
        }
        None => format!(
            "the topics of {principal} have {used} bytes, and its quota {KIND} is {limit}: delete records or topics, \
             shorten their retention, or ask an administrator to raise the quota"
        ),
    };
    Err(ApiError::new(ErrorCode::DiskFull, message).with_exceeded_quota(KIND, None))
}

/// The size of the topics that count against a principal, with the scheduled messages that wait for them.
pub(crate) fn used_by(
    node: &Node,
    state: &MetadataState,
    principal: &Principal,
    sizes: &Sizes,
) -> u64 {
    let topics = topics_of(node, state, principal, &[AccessAction::Publish]);
    let scheduled = node.usage.storage.scheduled();
    let parts = topics.flat_map(|topic| {
        let partitions = topic.raft_groups().filter_map(|group| sizes.get(&group));
        partitions.chain(scheduled.get(topic.name.as_str()))
    });
    parts.sum()
}
