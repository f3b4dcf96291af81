//! Assigns partitions to members. The leader of the coordinator computes an assignment and proposes it. The
//! assignment is applied only if the membership has not changed in the meantime.

use std::collections::BTreeMap;
use std::sync::Arc;

use flotilla_raft::Coordinator;
use flotilla_state::groups::kafka::Assignor;
use flotilla_state::groups::{
    CoordinatorCommand, CoordinatorOutcome, Group, Subscription, assignment,
};
use flotilla_state::metadata::{MetadataState, Topic};
use flotilla_types::{GroupId, MemberId, PartitionId, PartitionIndex};

use super::inbox_members::{MemberHealth, Shares, Standings, withhold};
use super::pattern_rights::PatternRights;
use super::patterns::{Matches, Searches};
use super::settle::{Newcomer, settle};
use crate::api::sessions::Sessions;
use crate::core::node::Node;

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
    let health = MemberHealth::read(node, id);
    assign(node, sessions, coordinator, id, newcomer, health).await
}

/// Like [`rebalance`], for the group of an inbox whose instances have these standings.
pub(crate) async fn rebalance_inbox(
    node: &Node,
    sessions: &Sessions,
    coordinator: &Coordinator,
    id: &GroupId,
    standings: Standings,
) -> bool {
    let health = MemberHealth::Known(standings);
    assign(node, sessions, coordinator, id, None, health).await
}

async fn assign(
    node: &Node,
    sessions: &Sessions,
    coordinator: &Coordinator,
    id: &GroupId,
    newcomer: Option<Newcomer<'_>>,
    health: MemberHealth,
) -> bool {
    // The same metadata is used for both steps, so that every assigned partition has a start offset.
    let metadata = node.state();
    let rights = PatternRights::of(node, sessions, coordinator, id);
    let Some(matches) = match_patterns(node, &metadata, &rights, coordinator, id, newcomer).await
    else {
        return false;
    };
    settle(
        node,
        &metadata,
        &rights,
        &matches,
        coordinator,
        id,
        newcomer,
    )
    .await;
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
            health.of_members(group),
        ))
    });
    let Some((based_on, subscriptions, current, range_order, standings)) = read else {
        return true;
    };
    // A member that has joined in the meantime must not lose what its own call has assigned to it.
    let rights = PatternRights::of(node, sessions, coordinator, id);
    let Some(mut wanted) = wanted(&metadata, &subscriptions, &rights, &matches) else {
        return false;
    };
    withhold(&mut wanted, &current, &standings);
    let shares = match range_order {
        Some(order) => assignment::assign_ranges(&wanted, &Vec::from_iter(&order)),
        None => assignment::assign(&wanted, &current),
    };
    shares == current || propose(node, coordinator, id, based_on, shares).await
}

async fn propose(
    node: &Node,
    coordinator: &Coordinator,
    id: &GroupId,
    based_on: u64,
    shares: Shares,
) -> bool {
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

/// `None` if that takes long. Only a new member waits for it: other groups must not wait for this one.
async fn match_patterns(
    node: &Node,
    metadata: &Arc<MetadataState>,
    rights: &PatternRights<'_>,
    coordinator: &Coordinator,
    id: &GroupId,
    newcomer: Option<Newcomer<'_>>,
) -> Option<Matches> {
    let patterns: BTreeMap<_, _> = coordinator.look(|state| {
        let members = state.group(id).into_iter().flat_map(Group::members);
        let patterns = members.filter_map(|(id, member)| match &member.subscription {
            Subscription::Pattern(pattern) => Some((pattern.clone(), rights.share_of(id))),
            Subscription::Topics(_) => None,
        });
        patterns.collect()
    });
    let searches = Searches::start(node, metadata, patterns);
    match newcomer {
        Some(_) => searches.finish().await,
        None => searches.finish_if_brief().await,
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

/// The topics that each member subscribes to, according to the current metadata. `None` if a member has joined with
/// another pattern in the meantime.
fn wanted(
    metadata: &MetadataState,
    subscriptions: &Subscriptions,
    rights: &PatternRights<'_>,
    matches: &Matches,
) -> Option<Shares> {
    let wanted = subscriptions.iter().map(|(id, subscription)| {
        let partitions = match subscription {
            Subscription::Topics(topics) => {
                let topics = topics.iter().filter_map(|name| metadata.topic_named(name));
                topics.flat_map(partitions_of).collect()
            }
            Subscription::Pattern(pattern) => matches
                .topics(metadata, pattern)?
                .into_iter()
                .filter(|topic| rights.allows(id, topic))
                .flat_map(partitions_of)
                .collect(),
        };
        Some((id.clone(), partitions))
    });
    wanted.collect()
}

pub(super) fn partitions_of(topic: &Topic) -> impl Iterator<Item = PartitionId> {
    let id = topic.id;
    (0..topic.partition_count()).map(move |index| PartitionId {
        topic: id,
        index: PartitionIndex::new(index),
    })
}
