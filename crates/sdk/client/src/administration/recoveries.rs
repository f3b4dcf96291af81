//! The recoveries of a cluster from a lost majority.

use flotilla_protocol::{ApiError, v1};
use flotilla_types::{GroupId, NodeId, Offset, PartitionIndex, Timestamp, TopicId, TopicName};

use super::Admin;
use crate::ClientError;
use crate::core::Repeat;

/// One recovery: `flotilla recover` has made the surviving nodes a new cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Recovery {
    /// From 1. Later recoveries have greater numbers.
    pub number: u32,
    pub recovered_at: Timestamp,
    /// Empty if the whole cluster was restored from a backup or an archive.
    pub survivors: Vec<NodeId>,
    pub lost_nodes: Vec<NodeId>,
    /// The partitions that existed then and still exist, sorted by topic and index.
    pub partitions: Vec<RecoveredPartition>,
    /// Number of coordinators of which no replica survived. Their groups have lost their committed offsets.
    pub lost_coordinators: u32,
    /// At most 1,000 of them.
    pub moved_offsets: Vec<MovedOffset>,
    pub moved_offset_count: u64,
    /// Whether the cluster was restored from a complete recovery point, in which no stored position is ahead of its records.
    pub is_consistent: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RecoveredPartition {
    pub topic: TopicName,
    pub partition: PartitionIndex,
    /// The end of the log that survived. Offsets from here on may have been assigned before.
    pub end: Offset,
    pub loss: RecordLoss,
}

/// The acknowledged records that a partition may have lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum RecordLoss {
    Nothing,
    /// Those after the end of the surviving log, if there were any.
    Tail,
    /// No survivor had a usable replica.
    Everything,
}

/// A committed offset that was ahead of the surviving log, and was moved back to its end.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct MovedOffset {
    pub group: GroupId,
    pub topic: TopicName,
    pub partition: PartitionIndex,
    pub from: Offset,
    pub to: Offset,
}

/// The recoveries of a cluster, with the partitions of one topic. It tells which stored offsets are still valid.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TopicRecoveries {
    recoveries: Vec<Recovery>,
    /// The deleted topics that it was restored from, oldest first.
    predecessors: Vec<Predecessor>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Predecessor {
    id: TopicId,
    /// By partition.
    ends: Vec<u64>,
    /// The number of each recovery before it was saved, with the ends that survived. Oldest first.
    recoveries: Vec<(u32, Vec<u64>)>,
}

impl Admin {
    /// The recoveries from a lost majority, oldest first, with the topics and groups that the caller may describe.
    pub async fn list_recoveries(&self) -> Result<Vec<Recovery>, ClientError> {
        Ok(self.recoveries(None).await?.recoveries)
    }

    /// What the recoveries from a lost majority mean for one topic.
    pub async fn topic_recoveries(
        &self,
        topic: &TopicName,
    ) -> Result<TopicRecoveries, ClientError> {
        self.recoveries(Some(topic)).await
    }

    async fn recoveries(&self, topic: Option<&TopicName>) -> Result<TopicRecoveries, ClientError> {
        let topic = topic.map(ToString::to_string);
        let request = v1::ListRecoveriesRequest { topic };
        // A cluster with nodes of an earlier release was never recovered.
        let response = self
            .core
            .call_if_supported(Repeat::ReadOnly, request)
            .await?
            .unwrap_or_default();
        let recoveries = response.recoveries.into_iter().map(read_recovery);
        let predecessors = response.predecessors.into_iter().map(|old| Predecessor {
            id: TopicId::new(old.topic_id),
            ends: old.end_offsets,
            recoveries: Vec::from_iter(
                old.recoveries
                    .into_iter()
                    .map(|one| (one.number, one.end_offsets)),
            ),
        });
        Ok(TopicRecoveries {
            recoveries: recoveries.collect::<Result<_, _>>()?,
            predecessors: predecessors.collect(),
        })
    }
}

impl TopicRecoveries {
    /// The number of the latest recovery, or 0.
    pub fn last(&self) -> u32 {
        self.recoveries.last().map_or(0, |last| last.number)
    }

    /// The number of the latest recovery before the present record at this offset was appended, or 0.
    pub fn before(&self, partition: PartitionIndex, offset: Offset) -> u32 {
        if let Some(old) = self.first(partition, offset) {
            let mut recoveries = old.recoveries.iter().rev();
            let found = recoveries.find(|(_, ends)| end_in(ends, partition) <= offset);
            return found.map_or(0, |(number, _)| *number);
        }
        let mut recoveries = self.recoveries.iter().rev();
        let found = recoveries.find(|recovery| end_of(recovery, partition) <= offset);
        found.map_or(0, |found| found.number)
    }

    /// The greatest position that is still valid if it was stored when `known` was the latest recovery. `None` if there has
    /// been none since.
    pub fn end_since(&self, partition: PartitionIndex, known: u32) -> Option<Offset> {
        self.since(known).map(|one| end_of(one, partition)).min()
    }

    /// Like [`end_since`](Self::end_since), without the recoveries before the partition was created.
    pub fn surviving_end_since(&self, partition: PartitionIndex, known: u32) -> Option<Offset> {
        let found = self.since(known).filter_map(|one| find(one, partition));
        found.map(|found| found.end).min()
    }

    /// Whether the partition existed at one of the recoveries after `known`.
    pub fn existed_since(&self, partition: PartitionIndex, known: u32) -> bool {
        self.since(known).any(|one| find(one, partition).is_some())
    }

    /// Whether a recovery after `known` may have lost records that the partition had before.
    pub fn may_have_lost_since(&self, partition: PartitionIndex, known: u32) -> bool {
        let mut found = self.since(known).map(|one| find(one, partition));
        found.any(|found| found.is_none_or(|found| found.loss != RecordLoss::Nothing))
    }

    /// Whether all recoveries after `known` are [consistent](Recovery::is_consistent).
    pub fn are_consistent_since(&self, known: u32) -> bool {
        self.since(known).all(|one| one.is_consistent)
    }

    /// If the topic was restored from the deleted topic `earlier`: the offset below which the partition has the records of that one.
    pub fn inherited_end(&self, earlier: TopicId, partition: PartitionIndex) -> Option<Offset> {
        let found = self.predecessors.iter().find(|old| old.id == earlier);
        found.map(|old| end_in(&old.ends, partition))
    }

    /// The deleted topic to which the record at this offset was appended, if a restore has brought it back.
    pub fn first_topic(&self, partition: PartitionIndex, offset: Offset) -> Option<TopicId> {
        self.first(partition, offset).map(|old| old.id)
    }

    fn first(&self, partition: PartitionIndex, offset: Offset) -> Option<&Predecessor> {
        // A recovery after the restore assigns the lost offsets again.
        let kept_end = self.surviving_end_since(partition, 0);
        if kept_end.is_some_and(|end| offset >= end) {
            return None;
        }
        let mut predecessors = self.predecessors.iter();
        predecessors.find(|old| offset < end_in(&old.ends, partition))
    }

    fn since(&self, known: u32) -> impl Iterator<Item = &Recovery> {
        self.recoveries.iter().filter(move |one| one.number > known)
    }
}

fn end_in(ends: &[u64], partition: PartitionIndex) -> Offset {
    let end = ends.get(partition.get() as usize);
    end.copied().map_or(Offset::ZERO, Offset::new)
}

/// The recovery has the partitions of one topic, without gaps.
fn find(recovery: &Recovery, partition: PartitionIndex) -> Option<&RecoveredPartition> {
    recovery.partitions.get(partition.get() as usize)
}

/// A partition that did not exist had no records.
fn end_of(recovery: &Recovery, partition: PartitionIndex) -> Offset {
    find(recovery, partition).map_or(Offset::ZERO, |found| found.end)
}

fn read_recovery(recovery: v1::Recovery) -> Result<Recovery, ApiError> {
    let partitions = recovery.partitions.iter().map(|one| {
        Ok(RecoveredPartition {
            topic: TopicName::parse(&one.topic)?,
            partition: PartitionIndex::new(one.partition),
            end: Offset::new(one.end_offset),
            loss: match one.loss() {
                v1::RecordLoss::Nothing => RecordLoss::Nothing,
                v1::RecordLoss::Tail | v1::RecordLoss::Unspecified => RecordLoss::Tail,
                v1::RecordLoss::Everything => RecordLoss::Everything,
            },
        })
    });
    let moved = recovery.moved_offsets.iter().map(|one| {
        Ok(MovedOffset {
            group: GroupId::parse(&one.group)?,
            topic: TopicName::parse(&one.topic)?,
            partition: PartitionIndex::new(one.partition),
            from: Offset::new(one.old_offset),
            to: Offset::new(one.new_offset),
        })
    });
    let nodes = |ids: &[u64]| ids.iter().copied().map(NodeId::new).collect();
    Ok(Recovery {
        number: recovery.number,
        recovered_at: Timestamp::from_millis(recovery.recovered_at_ms),
        survivors: nodes(&recovery.survivors),
        lost_nodes: nodes(&recovery.lost_nodes),
        partitions: partitions.collect::<Result<_, ApiError>>()?,
        lost_coordinators: recovery.lost_coordinators,
        moved_offsets: moved.collect::<Result<_, ApiError>>()?,
        moved_offset_count: recovery.moved_offset_count,
        is_consistent: recovery.is_consistent,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn restored_records_keep_their_recovery_but_the_partition_is_new() {
        let (old, partition) = (TopicId::new(7), PartitionIndex::new(0));
        let before_the_restore = v1::Recovery {
            number: 1,
            ..v1::Recovery::default()
        };
        let restored = TopicRecoveries {
            recoveries: vec![read_recovery(before_the_restore).unwrap()],
            predecessors: vec![Predecessor {
                id: old,
                ends: vec![10],
                recoveries: vec![(1, vec![4])],
            }],
        };
        let origins = [3, 4, 10].map(Offset::new).map(|offset| {
            (
                restored.first_topic(partition, offset),
                restored.before(partition, offset),
            )
        });
        assert_eq!(origins, [(Some(old), 0), (Some(old), 1), (None, 1)]);
        // Kafka's consumers would be fenced.
        assert!(!restored.existed_since(partition, 0));
    }
}
