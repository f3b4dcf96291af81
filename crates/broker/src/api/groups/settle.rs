//! Stores the start offsets of partitions without a committed offset before they are assigned to a member: see
//! `flotilla_state::groups::Settlement`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use flotilla_protocol::OffsetSpec;
use flotilla_raft::Coordinator;
use flotilla_state::groups::kafka::GroupProtocol;
use flotilla_state::groups::{CoordinatorCommand, Group, Interest, Settlement};
use flotilla_state::metadata::{FormatLevel, MetadataState, Topic};
use flotilla_types::{GroupId, MemberId, Offset, PartitionId};
use futures::StreamExt;
use tokio::time::Instant;

use super::pattern_rights::PatternRights;
use super::patterns::Matches;
use super::rebalance::partitions_of;
use crate::api::records::offset_at_leader;
use crate::core::node::Node;
use crate::core::origin::Origin;

/// The first format level that supports [`CoordinatorCommand::Settle`].
const LEVEL: FormatLevel = FormatLevel::new(1);
/// Timeout for the partition leaders to resolve the start offsets. For partitions that have no result by
/// then, the member resolves it.
const LOOK_UP_TIMEOUT: Duration = Duration::from_millis(500);
/// Number of partitions whose offsets are looked up concurrently.
const LOOK_UPS_MAX: usize = 64;
/// Partitions in one command.
const COMMAND_OFFSETS_MAX: usize = 10_000;

/// A member that has just joined, and its start position for partitions without a committed offset.
pub(crate) type Newcomer<'a> = (&'a MemberId, OffsetSpec);

/// Partitions without a start offset.
#[derive(Default)]
struct Open {
    /// Created after the group had subscribed. They are read from their start.
    later: Vec<PartitionId>,
    /// Created before the group had subscribed.
    earlier: Vec<PartitionId>,
    settlement: Settlement,
}

/// Without a new member, only partitions that were created later are processed.
pub(super) async fn settle(
    node: &Node,
    metadata: &MetadataState,
    rights: &PatternRights<'_>,
    matches: &Matches,
    coordinator: &Coordinator,
    id: &GroupId,
    newcomer: Option<Newcomer<'_>>,
) {
    if metadata.format_level() < LEVEL {
        return;
    }
    // Kafka's clients choose their start offsets themselves.
    let is_ours = |group: &&Group| *group.protocol() == GroupProtocol::Flotilla;
    let interests = coordinator.look(|state| state.group(id).filter(is_ours).map(interests));
    let Some(interests) = interests else { return };
    let matched: BTreeMap<_, _> = interests
        .into_iter()
        .filter_map(|interest| {
            let mut topics = topics_of(metadata, matches, &interest)?;
            if let Interest::Pattern(pattern) = &interest {
                topics.retain(|topic| rights.allows_any(pattern, topic));
            }
            Some((interest, topics))
        })
        .collect();
    let member = newcomer.map(|(member, _)| member);
    let open =
        coordinator.look(|state| Some(find_open(metadata, state.group(id)?, &matched, member)));
    let Some(open) = open else { return };
    let mut settlement = open.settlement;
    let begin = open.later.into_iter().map(|later| (later, Offset::ZERO));
    settlement.offsets = begin.collect();
    if let Some((_, start)) = newcomer {
        let found = look_up(node, metadata, open.earlier, start).await;
        settlement.offsets.extend(found);
    }
    propose(node, coordinator, id, settlement).await;
}

fn interests(group: &Group) -> BTreeSet<Interest> {
    let members = group.members().values();
    members
        .flat_map(|member| member.subscription.interests())
        .collect()
}

/// `None` for the pattern of a member that has just joined. Its own call settles it.
fn topics_of<'a>(
    metadata: &'a MetadataState,
    matches: &Matches,
    interest: &Interest,
) -> Option<Vec<&'a Topic>> {
    match interest {
        Interest::Topic(name) => Some(Vec::from_iter(metadata.topic_named(name))),
        Interest::Pattern(pattern) => matches.topics(metadata, pattern),
    }
}

fn find_open(
    metadata: &MetadataState,
    group: &Group,
    matched: &BTreeMap<Interest, Vec<&Topic>>,
    newcomer: Option<&MemberId>,
) -> Open {
    let mut open = Open::default();
    // Partitions that other members hold are already being read.
    let others = group
        .members()
        .iter()
        .filter(|(id, _)| Some(*id) != newcomer);
    let taken: BTreeSet<_> = others
        .flat_map(|(_, member)| member.holdings())
        .map(|(partition, _)| partition)
        .collect();
    for (interest, topics) in matched {
        if !group.has_subscribed(interest) {
            let since = (interest.clone(), metadata.next_topic());
            open.settlement.interests.push(since);
        }
        for topic in topics {
            let settled = group.settled_partitions(topic.id);
            if settled < Some(topic.partition_count()) {
                let count = (topic.id, topic.partition_count());
                open.settlement.topics.push(count);
            }
            let is_later = |partition: &PartitionId| match settled {
                Some(count) => partition.index.get() >= count,
                None => group.has_awaited(interest, topic.id),
            };
            let unread = partitions_of(topic).filter(|partition| {
                !group.offsets().contains_key(partition) && !taken.contains(partition)
            });
            let (later, earlier): (Vec<_>, Vec<_>) = unread.partition(is_later);
            open.later.extend(later);
            open.earlier.extend(earlier);
        }
    }
    open
}

/// Resolves `start` for partitions whose leaders respond in time.
async fn look_up(
    node: &Node,
    metadata: &MetadataState,
    partitions: Vec<PartitionId>,
    start: OffsetSpec,
) -> Vec<(PartitionId, Offset)> {
    let deadline = Instant::now() + LOOK_UP_TIMEOUT;
    let looked_up: Vec<Option<_>> = futures::stream::iter(partitions)
        .map(async |partition| {
            let name = &metadata.topic(partition.topic)?.name;
            let located = node.locate(name, partition.index).await.ok()?;
            let this_node = Origin::default();
            let offset = offset_at_leader(node, &located, start, &this_node, deadline);
            Some((partition, offset.await.ok()?))
        })
        .buffer_unordered(LOOK_UPS_MAX)
        .collect()
        .await;
    looked_up.into_iter().flatten().collect()
}

async fn propose(node: &Node, coordinator: &Coordinator, id: &GroupId, settlement: Settlement) {
    if settlement.is_empty() {
        return;
    }
    let mut offsets = settlement.offsets.chunks(COMMAND_OFFSETS_MAX);
    let first = Settlement {
        offsets: offsets.next().unwrap_or_default().to_vec(),
        topics: settlement.topics,
        interests: settlement.interests,
    };
    let others = offsets.map(|offsets| Settlement {
        offsets: offsets.to_vec(),
        ..Settlement::default()
    });
    for settlement in [first].into_iter().chain(others) {
        let command = CoordinatorCommand::Settle {
            group: id.clone(),
            settlement,
            now: node.now(),
        };
        if let Err(error) = coordinator.propose(&command).await {
            tracing::debug!(group = %id, %error, "cannot store the start offsets of a group");
            return;
        }
    }
}
