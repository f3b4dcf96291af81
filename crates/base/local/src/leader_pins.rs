//! Keeps planned transfers of leadership out of the batches of share consumers.
//!
//! A Kafka client drops its pending acknowledgements for a partition when it finds that another node leads it.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};

use flotilla_types::RaftGroupId;
use parking_lot::Mutex;

/// Clones share the marks.
#[derive(Clone, Debug, Default)]
pub struct LeaderPins {
    /// Share sessions of this node hold records of these partitions. Transfers wait for them.
    pub held: MarkedPartitions,
    /// A transfer is about to begin, so share sessions lease no further records.
    pub moving: MarkedPartitions,
}

#[derive(Clone, Debug, Default)]
pub struct MarkedPartitions(Arc<Mutex<Vec<Weak<BTreeSet<RaftGroupId>>>>>);

/// Its partitions are marked until it is dropped.
#[derive(Debug)]
#[must_use]
pub struct PartitionMark {
    _partitions: Arc<BTreeSet<RaftGroupId>>,
}

impl MarkedPartitions {
    pub fn mark(&self, partitions: BTreeSet<RaftGroupId>) -> PartitionMark {
        let partitions = Arc::new(partitions);
        let mut marks = self.0.lock();
        marks.retain(|mark| mark.strong_count() > 0);
        marks.push(Arc::downgrade(&partitions));
        PartitionMark {
            _partitions: partitions,
        }
    }

    pub fn has_any(&self, partitions: &BTreeSet<RaftGroupId>) -> bool {
        let marks = self.0.lock();
        marks
            .iter()
            .filter_map(Weak::upgrade)
            .any(|mark| !mark.is_disjoint(partitions))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partition_is_marked_until_its_last_mark_is_dropped() {
        let only = |number| BTreeSet::from([RaftGroupId::new(number)]);
        let marked = MarkedPartitions::default();
        let first = marked.mark(only(7));
        drop(marked.mark(only(7)));
        assert!(marked.has_any(&only(7)));
        assert!(!marked.has_any(&only(8)));
        drop(first);
        assert!(!marked.has_any(&only(7)));
    }
}
