//! Damage that no rebuild mends, and what operators have decided about it. From format level 4 on.

use std::ops::Range;

use flotilla_types::{LogIndex, NodeId, Offset, PartitionId, PartitionIndex, TopicId};
use minicbor::{Decode, Encode};

use super::FormatLevel;

/// The oldest entries make room. A range matters only until its partition is repaired.
const ENTRIES_MAX: usize = 4_096;

/// The numbers of fields and variants in this file must never change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Repairs {
    #[n(0)]
    damaged: Vec<DamagedReplica>,
    #[n(1)]
    given_up: Vec<GivenUpRecords>,
}

/// A replica that serves although entries of its log are damaged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct DamagedReplica {
    #[n(0)]
    pub topic: u64,
    #[n(1)]
    pub partition: u32,
    #[n(2)]
    pub node: u64,
    /// The index of the last damaged entry.
    #[n(3)]
    pub entry: u64,
}

/// Records without an intact copy, which readers pass like a gap.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct GivenUpRecords {
    #[n(0)]
    pub topic: u64,
    #[n(1)]
    pub partition: u32,
    #[n(2)]
    pub start: u64,
    #[n(3)]
    pub end: u64,
}

/// Each command can be repeated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum RepairCommand {
    #[n(0)]
    NoteDamage(#[n(0)] DamagedReplica),
    #[n(1)]
    ForgetDamage(#[n(0)] DamagedReplica),
    #[n(2)]
    GiveUp(#[n(0)] GivenUpRecords),
}

impl Repairs {
    pub const LEVEL: FormatLevel = FormatLevel::new(4);

    pub fn damaged(&self) -> &[DamagedReplica] {
        &self.damaged
    }

    pub fn given_up(&self) -> &[GivenUpRecords] {
        &self.given_up
    }

    /// The end of the given-up range that has this offset.
    pub fn given_up_until(&self, id: PartitionId, offset: Offset) -> Option<Offset> {
        let mut ranges = self.given_up.iter();
        let found =
            ranges.find(|given_up| given_up.id() == id && given_up.offsets().contains(&offset));
        found.map(|given_up| given_up.offsets().end)
    }

    pub(super) fn apply(&mut self, command: RepairCommand) {
        match command {
            RepairCommand::NoteDamage(replica) => {
                self.damaged
                    .retain(|known| known.id() != replica.id() || known.node != replica.node);
                push_bounded(&mut self.damaged, replica);
            }
            RepairCommand::ForgetDamage(replica) => self.damaged.retain(|known| *known != replica),
            RepairCommand::GiveUp(records) => {
                self.given_up.retain(|known| *known != records);
                push_bounded(&mut self.given_up, records);
            }
        }
    }

    /// `hosts` tells whether a partition exists, and whether it is on the node if one is given.
    pub(super) fn retain(&mut self, hosts: impl Fn(PartitionId, Option<NodeId>) -> bool) {
        self.damaged
            .retain(|replica| hosts(replica.id(), Some(NodeId::new(replica.node))));
        self.given_up.retain(|records| hosts(records.id(), None));
    }
}

impl DamagedReplica {
    pub const fn new(id: PartitionId, node: NodeId, entry: LogIndex) -> Self {
        Self {
            topic: id.topic.get(),
            partition: id.index.get(),
            node: node.get(),
            entry: entry.get(),
        }
    }

    pub const fn id(self) -> PartitionId {
        partition_id(self.topic, self.partition)
    }
}

impl GivenUpRecords {
    pub const fn new(id: PartitionId, offsets: Range<Offset>) -> Self {
        Self {
            topic: id.topic.get(),
            partition: id.index.get(),
            start: offsets.start.get(),
            end: offsets.end.get(),
        }
    }

    pub const fn id(self) -> PartitionId {
        partition_id(self.topic, self.partition)
    }

    pub const fn offsets(self) -> Range<Offset> {
        Offset::new(self.start)..Offset::new(self.end)
    }
}

const fn partition_id(topic: u64, index: u32) -> PartitionId {
    PartitionId {
        topic: TopicId::new(topic),
        index: PartitionIndex::new(index),
    }
}

fn push_bounded<T>(entries: &mut Vec<T>, entry: T) {
    entries.push(entry);
    entries.drain(..entries.len().saturating_sub(ENTRIES_MAX));
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: PartitionId = partition_id(7, 1);

    #[test]
    fn later_damage_of_a_replica_outlives_the_repair_of_earlier_damage() {
        let damaged = |entry| DamagedReplica::new(ID, NodeId::new(2), LogIndex::new(entry));
        let mut repairs = Repairs::default();
        repairs.apply(RepairCommand::NoteDamage(damaged(5)));
        repairs.apply(RepairCommand::NoteDamage(damaged(9)));
        repairs.apply(RepairCommand::ForgetDamage(damaged(5)));
        assert_eq!(repairs.damaged(), [damaged(9)]);
        repairs.apply(RepairCommand::ForgetDamage(damaged(9)));
        assert_eq!(repairs, Repairs::default());
    }

    #[test]
    fn only_the_named_offsets_of_one_partition_are_given_up() {
        let mut repairs = Repairs::default();
        let records = GivenUpRecords::new(ID, Offset::new(10)..Offset::new(20));
        repairs.apply(RepairCommand::GiveUp(records));
        let until = |id, offset| repairs.given_up_until(id, Offset::new(offset));
        assert_eq!(
            [9, 10, 19, 20].map(|offset| until(ID, offset).map(Offset::get)),
            [None, Some(20), Some(20), None]
        );
        assert_eq!(until(partition_id(7, 0), 10), None);
    }
}
