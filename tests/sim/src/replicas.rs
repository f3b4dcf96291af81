//! Reads the state and the records of replicas directly, without the network.

use flotilla_checker::history::{CommittedRead, FinalRead, NodeNumber, Offset as At, StoredLog};
use flotilla_raft::ReadError;
use flotilla_types::{Offset, RaftGroupId};

use crate::calls::{read_committed, read_from};
use crate::clients::named;
use crate::node::{COORDINATOR, Node, PARTITIONS};
use crate::record::{Process, seen};

/// Adds all records of a replica to the history.
pub(crate) fn read_whole(harness: &Process, node: &Node, group: RaftGroupId) {
    let reading = harness.begin(FinalRead {
        node: NodeNumber::new(u32::try_from(node.id.get()).unwrap_or(u32::MAX)),
        partition: named(group),
    });
    let partition = node.raft().and_then(|raft| raft.partition(group));
    let Some(partition) = partition else {
        return reading.failed("the replica is not there");
    };
    let stored = node.enter(async move {
        let first = read_from(&partition, Offset::ZERO)
            .await
            .map_err(|error| error.to_string())?;
        let mut stored = StoredLog {
            log_start: At::new(first.log_start.get()),
            high_watermark: At::new(first.high_watermark.get()),
            records: first
                .records
                .iter()
                .map(|(offset, value)| seen(*offset, value.as_deref()))
                .collect(),
        };
        let mut next = first.next;
        while next < first.high_watermark {
            let read = read_from(&partition, next)
                .await
                .map_err(|error| error.to_string())?;
            stored.records.extend(
                read.records
                    .iter()
                    .map(|(offset, value)| seen(*offset, value.as_deref())),
            );
            if read.next <= next {
                return Err(format!("reading stands still at {next}"));
            }
            next = read.next;
        }
        Ok(stored)
    });
    match stored {
        Some(Ok(stored)) => reading.ok(stored),
        Some(Err(reason)) => reading.failed(&reason),
        None => reading.failed("the node does not run"),
    }
}

/// Adds all records that transactions have committed in a replica to the history.
pub(crate) fn read_all_committed(harness: &Process, node: &Node, group: RaftGroupId) {
    let number = NodeNumber::new(u32::try_from(node.id.get()).unwrap_or(u32::MAX));
    let reading = harness.begin(CommittedRead {
        partition: named(group),
        final_of: Some(number),
    });
    let partition = node.raft().and_then(|raft| raft.partition(group));
    let Some(partition) = partition else {
        return reading.failed("the replica is not there");
    };
    let stored = node.enter(async move {
        let mut all = read_committed(&partition, Offset::ZERO).await?;
        loop {
            let read = read_committed(&partition, Offset::new(all.next.get())).await?;
            if read.next <= all.next {
                return Ok::<_, ReadError>(all);
            }
            all.next = read.next;
            all.records.extend(read.records);
        }
    });
    match stored {
        Some(Ok(stored)) => reading.ok(stored),
        Some(Err(error)) => reading.failed(&error.to_string()),
        None => reading.failed("the node does not run"),
    }
}

pub(crate) fn has_open_transactions(node: &Node) -> bool {
    let partition = |group| node.raft()?.partition(group);
    let mut partitions = PARTITIONS.into_iter().filter_map(partition);
    partitions.any(|partition| !partition.open_transactions().is_empty())
}

/// Progress of a replica: its high watermark, or the last entry that a coordinator has applied since its start.
pub(crate) fn progress(node: &Node, group: RaftGroupId) -> Option<u64> {
    let raft = node.raft()?;
    if group == COORDINATOR {
        return Some(*raft.coordinator(group)?.watch().borrow());
    }
    Some(raft.partition(group)?.high_watermark().get())
}

pub(crate) fn log_start(node: &Node, group: RaftGroupId) -> Option<Offset> {
    Some(node.raft()?.partition(group)?.trimmed_to())
}

/// Whether the replica has all records that compaction has moved.
pub(crate) fn has_all_records(node: &Node, group: RaftGroupId) -> bool {
    let partition = node.raft().and_then(|raft| raft.partition(group));
    partition.is_some_and(|partition| !partition.lacks_records())
}

/// Returns the common value, if all values are equal.
pub(crate) fn common<T: PartialEq>(mut all: impl Iterator<Item = Option<T>>) -> Option<T> {
    let first = all.next()??;
    all.all(|other| other.as_ref() == Some(&first))
        .then_some(first)
}

/// Describes the state of a group on a node, for error messages.
pub(crate) fn standing(node: &Node, group: RaftGroupId) -> String {
    let at = progress(node, group);
    let partition = node.raft().and_then(|raft| raft.partition(group));
    let Some(partition) = partition else {
        return format!("{at:?}");
    };
    let leadership = partition.leadership();
    let behind = partition.progress().into_iter().map(|replica| {
        let voter = if replica.is_voter { "voter" } else { "learner" };
        format!("{} {voter} {:?}", replica.node, replica.entries_behind)
    });
    format!(
        "at {at:?} under {:?} in {} ({})",
        leadership.leader,
        leadership.epoch,
        behind.collect::<Vec<_>>().join(", ")
    )
}

/// Describes how far a node has joined its cluster, for error messages.
pub(crate) fn membership(node: &Node) -> String {
    let id = node.id;
    let Some(raft) = node.raft() else {
        return format!("node {id} is stopped");
    };
    let metadata = node.member().map(|member| member.describe());
    let (parked, peers) = (raft.parked_replicas(), raft.connected_peers());
    format!("node {id} has metadata {metadata:?}, parked {parked:?}, peers {peers:?}")
}
