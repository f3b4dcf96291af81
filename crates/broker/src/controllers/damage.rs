//! Reports the replicas on this node that serve with damaged entries, until their leaders have repaired them.
//!
//! The metadata names them from format level 4 on, so that the damage outlives a restart and the leader knows it. The leader moves
//! the records out of the damaged entries, which are then purged: a tiered partition offloads them, and any other one is rewritten.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use flotilla_raft::Partition;
use flotilla_state::metadata::{
    ArchiveInfoCommand, DamagedReplica, MetadataCommand, MetadataState, RepairCommand, Repairs,
};
use flotilla_types::{ErrorChain, LogIndex, NodeId, PartitionId, RaftGroupId};
use tokio::time::{Instant, sleep};

use crate::core::node::Node;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The copies of damaged records are read again after this time, unless the decisions about them change.
const EXAMINATION_INTERVAL: Duration = Duration::from_secs(30);
const PROPOSAL_TIMEOUT: Duration = Duration::from_secs(5);
/// The records have a copy, from which they are served.
const DAMAGED: &str = "replica-damaged";
const UNREADABLE: &str = "records-unreadable";

/// What the last examination of a replica was based on.
struct Examined {
    entry: LogIndex,
    given_up: usize,
    at: Instant,
}

/// Runs until the node stops.
pub(crate) async fn run(node: Arc<Node>) {
    let watching = async {
        let mut examined = BTreeMap::new();
        loop {
            sleep(POLL_INTERVAL).await;
            report_all(&node, &mut examined).await;
        }
    };
    node.stop.run_until_cancelled(watching).await;
}

/// The last damaged entry of any replica that still has to be left.
pub(super) fn unrepaired_entry(
    state: &MetadataState,
    id: PartitionId,
    partition: &Partition,
) -> Option<LogIndex> {
    let noted = noted(state).filter(|replica| replica.id() == id);
    let entries = noted.map(|replica| LogIndex::new(replica.entry));
    let last = entries.chain(partition.damaged_entry()).max()?;
    (!partition.has_released(last)).then_some(last)
}

/// Whether the repair removes the damaged records from the disks, and does not rewrite the partition.
pub(super) fn is_repaired_by_offload(
    state: &MetadataState,
    id: PartitionId,
    partition: &Partition,
) -> bool {
    let topic = state.topic(id.topic);
    topic.is_some_and(|topic| topic.local_retention().is_some())
        && partition.compacted().is_none()
        && !partition.is_loading()
}

fn noted(state: &MetadataState) -> impl Iterator<Item = DamagedReplica> {
    let repairs = state.archive_info().repairs.iter();
    repairs.flat_map(Repairs::damaged).copied()
}

fn noted_on(state: &MetadataState, node: NodeId) -> impl Iterator<Item = DamagedReplica> {
    noted(state).filter(move |replica| replica.node == node.get())
}

async fn report_all(node: &Node, examined: &mut BTreeMap<RaftGroupId, Examined>) {
    let state = node.state();
    let mut groups = node.raft.damaged_replicas();
    groups.extend(examined.keys());
    let placements = noted_on(&state, node.id).filter_map(|replica| state.partition(replica.id()));
    groups.extend(placements.map(|placed| placed.raft_group));
    groups.sort_unstable();
    groups.dedup();
    for group in groups {
        let subject = format!("raft group {group}");
        let Some((id, partition, entry)) = damage_of(node, &state, group).await else {
            examined.remove(&group);
            node.raft.conditions().clear(DAMAGED, &subject);
            node.raft.conditions().clear(UNREADABLE, &subject);
            continue;
        };
        let repairs = state.archive_info().repairs.as_ref();
        let given_up = repairs.map_or(0, |repairs| repairs.given_up().len());
        let is_known = |last: &Examined| {
            last.entry == entry
                && last.given_up == given_up
                && last.at.elapsed() < EXAMINATION_INTERVAL
        };
        if examined.get(&group).is_some_and(is_known) {
            continue;
        }
        let (raised, cleared, message) = match partition.read_copies_of(entry).await {
            Ok(()) => (
                DAMAGED,
                UNREADABLE,
                describe_repair(node, &state, id, &partition),
            ),
            Err(error) => (UNREADABLE, DAMAGED, ErrorChain(&error).to_string()),
        };
        node.raft.conditions().raise(raised, &subject, message);
        node.raft.conditions().clear(cleared, &subject);
        let at = Instant::now();
        examined.insert(
            group,
            Examined {
                entry,
                given_up,
                at,
            },
        );
    }
}

/// The last damaged entry of the replica on this node. It also brings the metadata up to date.
async fn damage_of(
    node: &Node,
    state: &MetadataState,
    group: RaftGroupId,
) -> Option<(PartitionId, Partition, LogIndex)> {
    let id = state.partition_of_group(group)?;
    let partition = node.raft.partition(group)?;
    let noted = noted_on(state, node.id).find(|replica| replica.id() == id);
    let mut entry = partition.damaged_entry();
    if let Some(noted) = noted.filter(|noted| Some(LogIndex::new(noted.entry)) > entry) {
        // The node has started again, or the entry is purged. A read shows which.
        let read = partition.read_copies_of(LogIndex::new(noted.entry)).await;
        entry = partition.damaged_entry();
        if entry.is_none() && read.is_ok() {
            record(node, RepairCommand::ForgetDamage(noted)).await;
        }
    }
    let replica = DamagedReplica::new(id, node.id, entry?);
    if noted != Some(replica) {
        record(node, RepairCommand::NoteDamage(replica)).await;
    }
    Some((id, partition, entry?))
}

fn describe_repair(
    node: &Node,
    state: &MetadataState,
    id: PartitionId,
    partition: &Partition,
) -> String {
    let topic = state
        .topic(id.topic)
        .map_or("", |topic| topic.name.as_str());
    let bytes = partition.compaction_bytes_left();
    let repair = if is_repaired_by_offload(state, id, partition) {
        "they leave the disk early".to_owned()
    } else if node.raft.has_room_for(bytes) {
        "the partition is being rewritten".to_owned()
    } else {
        format!(
            "the repair waits for {} MiB of free disk space",
            bytes.div_ceil(1 << 20)
        )
    };
    format!(
        "records of partition {topic}/{} are damaged on this disk, and are read from another copy or were given up: {repair}",
        id.index
    )
}

async fn record(node: &Node, command: RepairCommand) {
    if node.state().format_level() < Repairs::LEVEL {
        return;
    }
    let command = MetadataCommand::ArchiveInfo(ArchiveInfoCommand::Repair(command));
    if let Err(error) = node.propose_and_apply(&command, PROPOSAL_TIMEOUT).await {
        tracing::warn!(%error, "cannot record the damage of a replica; trying again");
    }
}
