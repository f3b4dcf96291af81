//! The initial offsets of a group, for partitions without a committed offset.
//!
//! The initial offset is stored before a member receives such a partition, so that no record is skipped if the
//! member ends before its first commit. Partitions that are created after the group has subscribed are read from
//! their start.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_types::{Offset, PartitionId, Timestamp, TopicId, TopicName};

use super::{CommittedOffset, Group, Subscription};
use crate::limits::GROUP_OFFSETS_MAX;

/// A topic or pattern to which a group subscribes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Interest {
    Topic(TopicName),
    Pattern(String),
}

/// The initial offsets of a group, as determined by the leader of its coordinator.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Settlement {
    /// The offset of the first record to be read. A partition with a committed offset keeps it.
    pub offsets: Vec<(PartitionId, Offset)>,
    /// The number of partitions of each topic. Partitions that are created later are read from their start.
    pub topics: Vec<(TopicId, u32)>,
    /// The ID of the next topic to be created when the group subscribed. This topic and all later ones are read
    /// from their start.
    pub interests: Vec<(Interest, TopicId)>,
}

/// The part of this information that is stored in the group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Settled {
    pub(super) topics: BTreeMap<TopicId, u32>,
    pub(super) interests: BTreeMap<Interest, TopicId>,
}

impl Settlement {
    pub fn is_empty(&self) -> bool {
        self.offsets.is_empty() && self.topics.is_empty() && self.interests.is_empty()
    }
}

impl Subscription {
    pub fn interests(&self) -> Vec<Interest> {
        match self {
            Self::Topics(topics) => topics.iter().cloned().map(Interest::Topic).collect(),
            Self::Pattern(pattern) => vec![Interest::Pattern(pattern.clone())],
        }
    }
}

impl Group {
    /// The number of partitions of the topic when its initial offsets were stored.
    pub fn settled_partitions(&self, topic: TopicId) -> Option<u32> {
        self.settled.topics.get(&topic).copied()
    }

    /// Whether the group was already subscribed when the topic was created.
    pub fn has_awaited(&self, interest: &Interest, topic: TopicId) -> bool {
        let since = self.settled.interests.get(interest);
        since.is_some_and(|next_then| topic >= *next_then)
    }

    /// The topics and patterns to which the group has subscribed, each with the id of the next topic at that time.
    pub fn interests(&self) -> &BTreeMap<Interest, TopicId> {
        &self.settled.interests
    }

    pub fn has_subscribed(&self, interest: &Interest) -> bool {
        self.settled.interests.contains_key(interest)
    }

    pub(super) fn settle(&mut self, settlement: &Settlement, now: Timestamp) {
        for (partition, offset) in &settlement.offsets {
            if self.offsets.len() < GROUP_OFFSETS_MAX {
                self.offsets
                    .entry(*partition)
                    .or_insert_with(|| CommittedOffset {
                        offset: *offset,
                        metadata: String::new(),
                        committed_at: now,
                        leader_epoch: None,
                        order: None,
                    });
            }
        }
        let Settled { topics, interests } = &mut self.settled;
        for (topic, count) in &settlement.topics {
            if topics.len() < GROUP_OFFSETS_MAX {
                let known = topics.entry(*topic).or_default();
                *known = (*known).max(*count);
            }
        }
        for (interest, next_topic) in &settlement.interests {
            if interests.len() < GROUP_OFFSETS_MAX {
                interests.entry(interest.clone()).or_insert(*next_topic);
            }
        }
    }

    pub(super) fn forget_settled(&mut self, deleted: &BTreeSet<TopicId>) {
        self.settled
            .topics
            .retain(|topic, _| !deleted.contains(topic));
    }
}

#[cfg(test)]
mod tests {
    use flotilla_types::GroupId;

    use super::super::test_commands::{at, commit, coordinator, group_id, partition, the_group};
    use super::super::{CoordinatorCommand, CoordinatorOutcome, CoordinatorState};
    use super::*;

    fn settle(offsets: &[(u32, u64)], settlement: Settlement) -> CoordinatorCommand {
        let offsets = offsets
            .iter()
            .map(|(index, offset)| (partition(*index), Offset::new(*offset)));
        CoordinatorCommand::Settle {
            group: group_id("g"),
            settlement: Settlement {
                offsets: offsets.collect(),
                ..settlement
            },
            now: at(3),
        }
    }

    fn offset(state: &CoordinatorState, index: u32) -> Option<u64> {
        let committed = the_group(state).offsets().get(&partition(index));
        committed.map(|committed| committed.offset.get())
    }

    #[test]
    fn initial_offset_is_settled_once() {
        let mut state = coordinator(&["a"]);
        let first = settle(&[(0, 9), (1, 4)], Settlement::default());
        assert_eq!(state.apply(&first), CoordinatorOutcome::Settled);
        let again = settle(&[(0, 77), (2, 5)], Settlement::default());
        assert_eq!(state.apply(&again), CoordinatorOutcome::Settled);
        let settled = [0, 1, 2].map(|index| offset(&state, index));
        assert_eq!(settled, [Some(9), Some(4), Some(5)]);
    }

    #[test]
    fn a_committed_offset_is_not_settled_again() {
        let mut state = CoordinatorState::new();
        let _ = state.apply(&commit(None, &[(0, 0, 12)]));
        let _ = state.apply(&settle(&[(0, 3)], Settlement::default()));
        assert_eq!(offset(&state, 0), Some(12));
    }

    #[test]
    fn missing_group_gets_no_initial_offset() {
        let mut state = CoordinatorState::new();
        let outcome = state.apply(&settle(&[(0, 3)], Settlement::default()));
        assert!(matches!(outcome, CoordinatorOutcome::Rejected(_)));
        assert_eq!(state.group(&GroupId::parse("g").unwrap()), None);
    }

    #[test]
    fn later_topics_and_partitions_are_distinguished() {
        let mut state = coordinator(&["a"]);
        let interest = Interest::Pattern("ord.*".to_owned());
        let settlement = |next| Settlement {
            topics: vec![(TopicId::new(1), 2)],
            interests: vec![(interest.clone(), TopicId::new(next))],
            ..Settlement::default()
        };
        let _ = state.apply(&settle(&[], settlement(5)));
        let _ = state.apply(&settle(&[], settlement(8)));
        let group = the_group(&state);
        assert_eq!(group.settled_partitions(TopicId::new(1)), Some(2));
        assert_eq!(group.settled_partitions(TopicId::new(2)), None);
        assert!(!group.has_awaited(&interest, TopicId::new(4)));
        assert!(group.has_awaited(&interest, TopicId::new(5)));
        assert!(!group.has_awaited(&Interest::Pattern("x".to_owned()), TopicId::new(5)));
        assert_eq!(CoordinatorState::decode(&state.encode()).unwrap(), state);
    }
}
