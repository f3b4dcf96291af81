//! The partition queues of one topic, and the choice of a partition for each record.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicUsize, Ordering};
use std::time::Duration;

use flotilla_protocol::ApiError;
use flotilla_types::PartitionIndex;
use flotilla_types::limits::TOPIC_PARTITIONS_MAX;
use parking_lot::RwLock;

use super::partition_queue::PartitionQueue;
use super::record::ProducerRecord;
use crate::cluster_view::TopicView;

/// Separates the append times of a key in its old and its new partition, even if the clocks of their leaders differ.
const KEY_MOVE_DELAY: Duration = Duration::from_millis(20);

pub(super) struct TopicQueues {
    queues: RwLock<BTreeMap<PartitionIndex, Arc<PartitionQueue>>>,
    /// The current partition for records without a key, modulo the number of partitions.
    sticky: AtomicU32,
    /// Size of the records that were sent to it.
    sticky_bytes: AtomicUsize,
    /// The number of partitions by which the latest key was placed, or 0 before the first one.
    partition_count: AtomicU32,
}

impl TopicQueues {
    pub(super) fn new() -> Self {
        Self {
            queues: RwLock::default(),
            sticky: AtomicU32::new(rand::random_range(0..TOPIC_PARTITIONS_MAX)),
            sticky_bytes: AtomicUsize::new(0),
            partition_count: AtomicU32::new(0),
        }
    }

    pub(super) fn get(&self, partition: PartitionIndex) -> Option<Arc<PartitionQueue>> {
        self.queues.read().get(&partition).cloned()
    }

    /// Returns the partition queue, and whether `make` has just created it.
    pub(super) fn get_or_insert(
        &self,
        partition: PartitionIndex,
        make: impl FnOnce() -> PartitionQueue,
    ) -> (Arc<PartitionQueue>, bool) {
        let mut queues = self.queues.write();
        if let Some(partition_queue) = queues.get(&partition) {
            return (Arc::clone(partition_queue), false);
        }
        let partition_queue = Arc::new(make());
        queues.insert(partition, Arc::clone(&partition_queue));
        (partition_queue, true)
    }

    pub(super) fn all(&self) -> Vec<Arc<PartitionQueue>> {
        self.queues.read().values().cloned().collect()
    }

    /// If the number of partitions has changed, waits for the earlier records. Otherwise a key could overtake them in its new partition.
    pub(super) async fn move_keys(&self, topic: &TopicView) {
        let before = self.partition_count.load(Ordering::Acquire);
        if before == topic.partition_count() {
            return;
        }
        if before > 0 {
            for queue in self.all() {
                queue.settled(queue.flush()).await;
            }
            tokio::time::sleep(KEY_MOVE_DELAY).await;
        }
        self.partition_count
            .store(topic.partition_count(), Ordering::Release);
    }

    /// Chooses the partition of a record.
    pub(super) fn choose(
        &self,
        record: &ProducerRecord,
        topic: &TopicView,
    ) -> Result<PartitionIndex, ApiError> {
        let placed = topic.place(&record.topic, record.partition, record.key.as_deref())?;
        Ok(placed.unwrap_or_else(|| {
            let sticky = self.sticky.load(Ordering::Relaxed);
            PartitionIndex::new(sticky % topic.partition_count())
        }))
    }

    /// Counts a record without a key. After every `batch_bytes`, the next partition is used, preferably one
    /// with a leader.
    pub(super) fn note_keyless(&self, bytes: usize, batch_bytes: usize, topic: &TopicView) {
        if self.sticky_bytes.fetch_add(bytes, Ordering::Relaxed) + bytes < batch_bytes {
            return;
        }
        self.sticky_bytes.store(0, Ordering::Relaxed);
        let next = topic.any_partition().get();
        self.sticky.store(next, Ordering::Relaxed);
    }
}
