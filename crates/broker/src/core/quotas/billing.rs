//! Decides against whom stored bytes count.

use std::collections::HashMap;

use flotilla_config::TopicConfig;
use flotilla_protocol::SenderHash;
use flotilla_protocol::services::{service_of_dead_letters, service_of_inbox};
use flotilla_raft::Partition;
use flotilla_state::access::{AccessAction, AccessRule, Resource, Sharing};
use flotilla_state::limits::CHECKPOINT_INTERVAL_BYTES;
use flotilla_state::metadata::{MetadataState, Topic, WorkKind};
use flotilla_types::{Offset, Principal};

use crate::core::access::is_same;
use crate::core::node::Node;
use crate::core::usage::{Bill, Measurement, Pool, Stored};

/// Retention deletes whole intervals, so it can keep so much beyond `retention_bytes`: a closed one and the open one.
const UNDELETABLE_BYTES_MAX: u64 = 2 * CHECKPOINT_INTERVAL_BYTES;

/// The right with which a principal fills a topic. `None` if only nodes write to it.
pub(super) fn right_to_fill(topic: &Topic) -> Option<(AccessAction, Resource<'_>)> {
    let name = topic.name.as_str();
    if !topic.is_internal {
        return Some((AccessAction::Publish, Resource::Topic(name)));
    }
    if let Some(service) = service_of_inbox(name) {
        return Some((AccessAction::Publish, Resource::Service(service)));
    }
    service_of_dead_letters(name).map(|service| (AccessAction::Own, Resource::Service(service)))
}

/// The size of a replica that counts against the owner of its topic.
pub(super) fn billed_bytes(partition: &Partition, config: &TopicConfig) -> u64 {
    // During a compaction, the disk has the records twice.
    let bytes = if config.cleanup_policy.compacts() {
        partition.retained_bytes()
    } else {
        // The deleted bytes that are subtracted below may already be purged.
        partition.stored_bytes().max(partition.retained_bytes())
    };
    let deleted = partition.deleted_bytes();
    let Some(retention_bytes) = config.retention_bytes() else {
        return bytes.saturating_sub(deleted);
    };
    // These are deleted in a moment, or a subscription holds them back.
    let surplus_end = partition.surplus_end(config).unwrap_or(Offset::ZERO);
    let surplus = partition.closed_bytes_between(Offset::ZERO, surplus_end);
    within_retention(
        partition
            .stored_bytes()
            .saturating_sub(surplus.max(deleted)),
        retention_bytes,
    )
}

/// Leaves out what the owner cannot get rid of. What an open transaction keeps beyond that counts.
fn within_retention(bytes: u64, retention_bytes: u64) -> u64 {
    let beyond = bytes.saturating_sub(retention_bytes);
    bytes - beyond.min(UNDELETABLE_BYTES_MAX)
}

pub(crate) fn bill_of(
    node: &Node,
    state: &MetadataState,
    principal: &Principal,
    measured: &Measurement,
) -> Bill {
    // The bill is the same for all hosts of the principal.
    let principal = &principal.without_context();
    let mut bill = Bill::default();
    add_topics(&mut bill, node, state, principal, measured);
    for (id, work) in state.work().of_kind(WorkKind::Subscription) {
        if let Some(bytes) = measured.sizes.held.get(id.name.as_str())
            && is_same(&node.owner_of(work), principal)
        {
            bill.add(Stored::HeldBy(id.name.clone()), *bytes, Pool::Private);
        }
    }
    let sender = SenderHash::of(principal);
    for (stored, sizes) in [
        (Stored::Scheduled, &measured.scheduled.waiting),
        (Stored::FailedScheduled, &measured.scheduled.failed),
    ] {
        bill.add(
            stored,
            sizes.get(&sender).copied().unwrap_or_default(),
            Pool::Private,
        );
    }
    bill
}

/// Adds the principal's own topics, and those without an owner that it can fill.
fn add_topics(
    bill: &mut Bill,
    node: &Node,
    state: &MetadataState,
    principal: &Principal,
    measured: &Measurement,
) {
    let sharing = Sharing::new(state.access_rules(), principal);
    let mut offered: HashMap<Vec<&AccessRule>, usize> = HashMap::new();
    for topic in state.topics() {
        let Some((action, resource)) = right_to_fill(topic) else {
            continue;
        };
        let is_owner = match state.owner_of(topic) {
            Some(owner) if is_same(owner, principal) => true,
            None if node.may(principal, action, resource) => {
                topic.is_internal && node.may(principal, AccessAction::Own, resource)
            }
            Some(_) | None => continue,
        };
        let others = sharing.rules_of_others(action, resource, is_owner);
        // A sender cannot empty the inbox of another team's service.
        let is_private = others.is_empty() && (is_owner || !topic.is_internal);
        let pool = if is_private || node.authenticator.is_none() {
            Pool::Private
        } else if is_owner {
            let next = offered.len();
            Pool::Offered(*offered.entry(others).or_insert(next))
        } else {
            Pool::Common(topic.id)
        };
        bill.set_pool(topic.id, pool);
        let partitions = topic
            .raft_groups()
            .filter_map(|group| measured.sizes.partitions.get(&group));
        let name = topic.name.clone();
        let stored = if topic.is_internal {
            Stored::OfService(name)
        } else {
            Stored::Topic(name)
        };
        bill.add(stored, partitions.sum(), pool);
        if let Some(bytes) = measured.scheduled.without_sender.get(&topic.name) {
            bill.add(Stored::Scheduled, *bytes, pool);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_retention_cannot_delete_is_free() {
        assert_eq!(within_retention(700, 1_000), 700);
        assert_eq!(within_retention(UNDELETABLE_BYTES_MAX, 1_000), 1_000);
        assert_eq!(
            within_retention(UNDELETABLE_BYTES_MAX + 5_000, 1_000),
            5_000
        );
    }
}
