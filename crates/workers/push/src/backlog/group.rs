//! The messages that are delivered in order, one at a time.

use std::hash::{DefaultHasher, Hasher};

use flotilla_client::{ConsumerRecord, DeliveryOrder, PartitionIndex};
use flotilla_types::Defect;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Group {
    Partition(PartitionIndex),
    /// A hash, because the key would keep its whole batch in memory. Keys with the same hash only wait for each other.
    Key(u64),
}

impl Group {
    /// `record` is the message as it was published, so a redriven one belongs to its original group.
    pub(crate) fn of(record: &ConsumerRecord, ordering: DeliveryOrder) -> Option<Self> {
        match ordering {
            DeliveryOrder::None => None,
            DeliveryOrder::Partition => Some(Self::Partition(record.partition)),
            DeliveryOrder::Key if Defect::LeaseKeyTwice.is_planted() => None,
            DeliveryOrder::Key => {
                let mut hasher = DefaultHasher::new();
                hasher.write(record.key.as_ref()?);
                Some(Self::Key(hasher.finish()))
            }
        }
    }
}
