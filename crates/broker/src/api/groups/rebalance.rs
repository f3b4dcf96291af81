//! Assigns partitions to members. The leader of the coordinator computes an assignment and proposes it. The
//! assignment is applied only if the membership has not changed in the meantime.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_raft::Coordinator;
use flotilla_state::groups::kafka::Assignor;
use flotilla_state::groups::{
    CoordinatorCommand, CoordinatorOutcome, Group, Subscription, assignment,
};
use flotilla_state::metadata::{MetadataState, Topic};
use flotilla_types::{GroupId, MemberId, PartitionId, PartitionIndex};
use regex::{Regex, RegexBuilder};

use super::pattern_rights::PatternRights;
use super::settle::{Newcomer, settle};
use crate::api::sessions::Sessions;
use crate::core::node::Node;

/// Memory that a compiled pattern may take. Bytes.
const PATTERN_SIZE_MAX: usize = 1 << 20;

type Shares = BTreeMap<MemberId, BTreeSet<PartitionId>>;
type Subscriptions = Vec<(MemberId, Subscription)>;

/// Assigns a group's partitions to its members, if that changes anything. Before that, it stores the start
/// offsets of new partitions. Returns false if it must be tried again, which the maintenance loop does.
pub(crate) async fn rebalance(
    node: &Node,
    sessions: &Sessions,
    coordinator: &Coordinator,
    id: &GroupId,
    newcomer: Option<Newcomer<'_>>,
) -> bool {
    // The same metadata is used for both steps, so that every assigned partition has a start offset.
    let metadata = node.state();
    let rights = PatternRights::of(node, sessions, coordinator, id);
    settle(node, &metadata, &rights, coordinator, id, newcomer).await;
    let read = coordinator.look(|state| {
        // The members of a classic group assign the partitions themselves.
        let group = state.group(id).filter(|group| group.classic().is_none())?;
        let members = group.members().iter();
        let subscriptions: Subscriptions = members
            .map(|(member, known)| (member.clone(), known.subscription.clone()))
            .collect();
        let current = group.current_of_members();
        Some((
            group.membership_version(),
            subscriptions,
            current,
            range_order(group),
        ))
    });
    let Some((based_on, subscriptions, current, range_order)) = read else {
        return true;
    };
    // A member that has joined in the meantime must not lose what its own call has assigned to it.
    let rights = PatternRights::of(node, sessions, coordinator, id);
    let wanted = wanted(&metadata, &subscriptions, &rights);
    let shares = match range_order {
        Some(order) => assignment::assign_ranges(&wanted, &Vec::from_iter(&order)),
        None => assignment::assign(&wanted, &current),
    };
    if shares == current {
        return true;
    }
    let targets = shares
        .into_iter()
        .map(|(member, partitions)| (member, partitions.into_iter().collect()));
    let command = CoordinatorCommand::Assign {
        group: id.clone(),
        based_on,
        targets: targets.collect(),
        now: node.now(),
    };
    match coordinator.propose(&command).await {
        Ok(outcome) => {
            tracing::debug!(group = %id, ?outcome, "assigned the partitions of a group");
            outcome != CoordinatorOutcome::Stale
        }
        Err(error) => {
            tracing::debug!(group = %id, %error, "cannot assign the partitions of a group");
            false
        }
    }
}

/// The order in which the members get ranges of partitions, if they want ranges. A static member keeps its place.
fn range_order(group: &Group) -> Option<Vec<MemberId>> {
    (group.assignor() == Assignor::Range).then(|| {
        let mut members = Vec::from_iter(group.members());
        members.sort_by_key(|(_, member)| member.instance());
        members.into_iter().map(|(id, _)| id.clone()).collect()
    })
}

/// The topics that each member subscribes to, according to the current metadata.
fn wanted(
    metadata: &MetadataState,
    subscriptions: &Subscriptions,
    rights: &PatternRights<'_>,
) -> Shares {
    let mut matched: BTreeMap<&str, Vec<&Topic>> = BTreeMap::new();
    let wanted = subscriptions.iter().map(|(id, subscription)| {
        let partitions = match subscription {
            Subscription::Topics(topics) => {
                let topics = topics.iter().filter_map(|name| metadata.topic_named(name));
                topics.flat_map(partitions_of).collect()
            }
            // Cached, because many members have the same pattern.
            Subscription::Pattern(pattern) => matched
                .entry(pattern)
                .or_insert_with(|| matching(metadata, pattern))
                .iter()
                .filter(|topic| rights.allows(id, topic))
                .flat_map(|topic| partitions_of(topic))
                .collect(),
        };
        (id.clone(), partitions)
    });
    wanted.collect()
}

/// The topics whose names match a pattern.
pub(super) fn matching<'a>(metadata: &'a MetadataState, pattern: &str) -> Vec<&'a Topic> {
    // The pattern was validated when the member joined.
    let Ok(matcher) = matcher(pattern) else {
        return Vec::new();
    };
    let topics = metadata.public_topics();
    topics
        .filter(|topic| matcher.is_match(topic.name.as_str()))
        .collect()
}

pub(super) fn partitions_of(topic: &Topic) -> impl Iterator<Item = PartitionId> {
    let id = topic.id;
    (0..topic.partition_count()).map(move |index| PartitionId {
        topic: id,
        index: PartitionIndex::new(index),
    })
}

/// Compiles a pattern that must match the whole name of a topic.
pub(super) fn matcher(pattern: &str) -> Result<Regex, regex::Error> {
    // First compiled on its own: an unbalanced closing parenthesis would otherwise end the group that is added
    // below.
    RegexBuilder::new(pattern)
        .size_limit(PATTERN_SIZE_MAX)
        .build()?;
    RegexBuilder::new(&format!("^(?:{pattern})$"))
        .size_limit(PATTERN_SIZE_MAX)
        .build()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_matches_whole_names() {
        let matcher = matcher("orders|refunds").unwrap();
        assert!(matcher.is_match("orders") && matcher.is_match("refunds"));
        assert!(!matcher.is_match("orders.eu") && !matcher.is_match("old-refunds"));
    }

    #[test]
    fn invalid_or_oversized_patterns_are_refused() {
        for wrong in ["(", "a)(?:b", "[z-a]", "(?<=a)b", "((a{100}){100}){100}"] {
            assert!(matcher(wrong).is_err(), "{wrong}");
        }
    }
}
