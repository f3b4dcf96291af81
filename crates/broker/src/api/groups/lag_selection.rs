//! Selects the groups whose lag is worth monitoring, so that abandoned groups are neither sent nor measured.

use std::collections::{BTreeMap, HashMap};

use flotilla_protocol::v1;
use flotilla_raft::Coordinator;
use flotilla_state::groups::Group;
use flotilla_state::metadata::MetadataState;
use flotilla_types::internal_names::PREFIX;
use flotilla_types::{
    GroupId, PartitionId, PartitionIndex, RaftGroupId, Timestamp, TopicId, TopicName,
};

use super::service_of_inbox_group;
use crate::core::coordinators::coordinators_here;
use crate::core::node::Node;

/// Of one coordinator.
#[derive(Default)]
pub(super) struct SelectedGroups {
    pub(super) ids: Vec<GroupId>,
    pub(super) omitted_lags: u64,
}

/// An idle group. Greater ones are selected first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Candidate {
    is_live_and_behind: bool,
    used_at: Timestamp,
    id: GroupId,
    coordinator: RaftGroupId,
    topic_count: u64,
}

/// The high watermarks that the caller has sent, each with its partition.
type Ends = BTreeMap<TopicId, Vec<(u32, u64)>>;

/// Selects among the groups of the coordinators that this node leads.
pub(super) fn select(
    node: &Node,
    selection: &v1::LagSelection,
) -> HashMap<RaftGroupId, SelectedGroups> {
    let ends = read_ends(&node.state(), selection);
    let live_since = Timestamp::from_millis(selection.live_since_ms);
    let mut selected: HashMap<_, SelectedGroups> = HashMap::new();
    let mut candidates = Vec::new();
    for led in coordinators_here(node)
        .into_iter()
        .filter(Coordinator::is_leader)
    {
        let coordinator = led.raft_group();
        let selected = selected.entry(coordinator).or_default();
        led.look(|state| {
            for (id, group) in state.groups() {
                if group.is_in_use() || service_of_inbox_group(id).is_some() {
                    selected.ids.push(id.clone());
                } else if !group.offsets().is_empty() && !id.as_str().starts_with(PREFIX) {
                    let used_at = group.active_at();
                    let topic_count = group.topics().count() as u64;
                    selected.omitted_lags += topic_count;
                    candidates.push(Candidate {
                        is_live_and_behind: used_at >= live_since && is_behind(group, &ends),
                        used_at,
                        id: id.clone(),
                        coordinator,
                        topic_count,
                    });
                }
            }
        });
    }
    let count_max = selection.idle_groups_max as usize;
    if candidates.len() > count_max {
        candidates.select_nth_unstable_by(count_max, |first, second| second.cmp(first));
        candidates.truncate(count_max);
    }
    for candidate in candidates {
        let selected = selected.entry(candidate.coordinator).or_default();
        selected.ids.push(candidate.id);
        selected.omitted_lags -= candidate.topic_count;
    }
    selected
}

/// Topics that do not exist are left out.
fn read_ends(metadata: &MetadataState, selection: &v1::LagSelection) -> Ends {
    let mut known = Ends::new();
    for ends in &selection.ends {
        if let Ok(name) = TopicName::parse(&ends.topic)
            && let Some(topic) = metadata.topic_named(&name)
        {
            let pairs = ends
                .partitions
                .iter()
                .copied()
                .zip(ends.offsets.iter().copied());
            known.insert(
                topic.id,
                pairs.take(topic.partition_count() as usize).collect(),
            );
        }
    }
    known
}

fn is_behind(group: &Group, ends: &Ends) -> bool {
    group.topics().any(|topic| {
        let ends = ends.get(&topic).map_or(&[][..], Vec::as_slice);
        ends.iter().any(|&(index, end)| {
            let index = PartitionIndex::new(index);
            group.position(PartitionId { topic, index }).get() < end
        })
    })
}
