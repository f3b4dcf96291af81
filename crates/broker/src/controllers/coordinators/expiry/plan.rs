//! Decides which idle groups of a coordinator are deleted.

use std::collections::BTreeSet;

use flotilla_state::groups::{CoordinatorCommand, CoordinatorState, Group, Interest};
use flotilla_state::limits::COORDINATOR_GROUPS_MAX;
use flotilla_state::metadata::{FormatLevel, MetadataState};
use flotilla_types::internal_names::PREFIX;
use flotilla_types::{GroupId, Offset, PartitionId, PartitionIndex, Timestamp, TopicId};

use super::read_ends::{Positions, ReadEnds};
use crate::core::config::GroupExpiryPolicy;

/// Eviction begins at this share of the limit of groups.
const EVICTION_PERCENT: usize = 80;
/// Below this format level, nodes ignore the list of groups to keep.
const KEPT_LEVEL: FormatLevel = FormatLevel::new(1);
/// The first format level that supports [`CoordinatorCommand::DeleteIdleGroups`].
const DELETE_IDLE_LEVEL: FormatLevel = FormatLevel::new(4);

pub(super) struct ExpiryPlan<'a> {
    pub(super) metadata: &'a MetadataState,
    pub(super) policy: GroupExpiryPolicy,
    pub(super) idle_ms: u64,
    pub(super) now: Timestamp,
}

/// The decision about a group that is past its expiry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Decision {
    Keep,
    /// Only near the limit, and only if it has no unread records.
    Evict,
    Delete,
}

pub(super) fn is_near_group_limit(state: &CoordinatorState) -> bool {
    state.groups().len() * 100 >= COORDINATOR_GROUPS_MAX * EVICTION_PERCENT
}

impl ExpiryPlan<'_> {
    /// The positions of the groups that are evicted unless records follow there. Empty while the coordinator has room.
    pub(super) fn positions_to_check(&self, state: &CoordinatorState) -> Positions {
        let mut positions = Positions::new();
        if !is_near_group_limit(state) {
            return positions;
        }
        let mut topics = BTreeSet::new();
        for (id, group) in state.groups() {
            if self.decide(id, group) == Some(Decision::Evict) {
                topics.extend(group.topics());
                for (partition, committed) in group.offsets() {
                    positions
                        .entry(*partition)
                        .or_default()
                        .insert(committed.offset);
                }
            }
        }
        // For the groups that have no committed offset in a partition.
        for partition in topics.into_iter().flat_map(|topic| self.partitions(topic)) {
            positions.entry(partition).or_default().insert(Offset::ZERO);
        }
        positions
    }

    /// `None` if no group can be deleted.
    pub(super) fn command(
        &self,
        state: &CoordinatorState,
        read_ends: &ReadEnds,
    ) -> Option<CoordinatorCommand> {
        let mut deleted = Vec::new();
        let mut kept = Vec::new();
        for (id, group) in state.groups() {
            match self.decide(id, group) {
                Some(Decision::Delete) => deleted.push(id.clone()),
                Some(Decision::Evict) if self.has_read_all(group, read_ends) => {
                    deleted.push(id.clone())
                }
                Some(Decision::Evict | Decision::Keep) => kept.push(id.clone()),
                None => {}
            }
        }
        let level = self.metadata.format_level();
        if deleted.is_empty() || (level < KEPT_LEVEL && !kept.is_empty()) {
            return None;
        }
        Some(if level >= DELETE_IDLE_LEVEL {
            CoordinatorCommand::DeleteIdleGroups {
                groups: deleted,
                idle_since: self.idle_since(),
            }
        } else {
            CoordinatorCommand::ExpireGroups {
                now: self.now,
                idle_ms: self.idle_ms,
                kept,
            }
        })
    }

    fn idle_since(&self) -> Timestamp {
        self.now.minus_millis(self.idle_ms)
    }

    /// `None` if the group has members, or is not past its expiry.
    fn decide(&self, id: &GroupId, group: &Group) -> Option<Decision> {
        if group.active_at() > self.idle_since() || !group.members().is_empty() {
            return None;
        }
        Some(if group.is_in_use() {
            Decision::Keep
        } else if self.is_within_retention(group) {
            Decision::within_retention(id, self.policy)
        } else {
            Decision::Delete
        })
    }

    /// Whether a topic that the group has read may still contain records from the time when the group was last active.
    fn is_within_retention(&self, group: &Group) -> bool {
        group.topics().any(|id| match self.metadata.topic(id) {
            Some(topic) => {
                let retention_ms = topic.config.retention_ms();
                retention_ms.is_none_or(|millis| group.active_at() > self.now.minus_millis(millis))
            }
            None => !self.metadata.was_deleted(id),
        })
    }

    /// Whether the group may have to read a topic that was created after it had subscribed, and in which it has no offset yet.
    /// Matching the patterns of thousands of groups would take too long, so every later topic counts for a pattern.
    fn awaits_topic(&self, group: &Group) -> bool {
        group
            .interests()
            .iter()
            .any(|(interest, since)| match interest {
                Interest::Topic(name) => self.metadata.topic_named(name).is_some_and(|topic| {
                    topic.id >= *since && group.topics().all(|read| read != topic.id)
                }),
                Interest::Pattern(_) => self.metadata.next_topic() > *since,
            })
    }

    fn has_read_all(&self, group: &Group, read_ends: &ReadEnds) -> bool {
        if self.awaits_topic(group) {
            return false;
        }
        let committed = group.offsets().keys().copied();
        let all = group.topics().flat_map(|topic| self.partitions(topic));
        // The committed ones include those that the metadata of this node lacks.
        committed.chain(all).all(|partition| {
            let end = read_ends.get(&partition);
            end.is_some_and(|end| group.position(partition) >= *end)
        })
    }

    fn partitions(&self, topic: TopicId) -> impl Iterator<Item = PartitionId> {
        let known = self.metadata.topic(topic);
        let indexes = 0..known.map_or(0, |known| known.partition_count());
        indexes.map(move |index| PartitionId {
            topic,
            index: PartitionIndex::new(index),
        })
    }
}

impl Decision {
    fn within_retention(id: &GroupId, policy: GroupExpiryPolicy) -> Self {
        // A service would handle its inbox again. The group of a running instance has no members either.
        if id.as_str().starts_with(PREFIX) {
            return Self::Keep;
        }
        match policy {
            GroupExpiryPolicy::KeepUnread => Self::Evict,
            GroupExpiryPolicy::Unconditional => Self::Delete,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn policy_applies_only_to_the_groups_of_applications() {
        let internal = GroupId::parse("_flotilla.service.billing").unwrap();
        let billing = GroupId::parse("billing").unwrap();
        for (policy, expected) in [
            (GroupExpiryPolicy::KeepUnread, Decision::Evict),
            (GroupExpiryPolicy::Unconditional, Decision::Delete),
        ] {
            assert_eq!(Decision::within_retention(&billing, policy), expected);
            assert_eq!(
                Decision::within_retention(&internal, policy),
                Decision::Keep
            );
        }
    }
}
