//! Counts the memory that the message IDs and the producers of all replicas of a node take.
//!
//! Only a leader refuses: a follower must apply what is committed.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use flotilla_state::partition::PartitionState;

/// A table below this size can always grow.
const FREE_BYTES: usize = 8 << 10;
/// A table is small if this many of its size fit into the limit.
const SMALL_TABLES: usize = 128;

/// The pools are separate, so that message IDs never lock out producers.
#[derive(Debug)]
pub struct TableMemory {
    pub message_ids: MemoryPool,
    pub producers: MemoryPool,
}

#[derive(Debug)]
pub struct MemoryPool {
    used_bytes: AtomicUsize,
    limit_bytes: usize,
}

/// The part of one replica. It is returned when this value is dropped.
pub(super) struct MemoryCharge {
    memory: Arc<TableMemory>,
    message_id_bytes: usize,
    producer_bytes: usize,
}

impl TableMemory {
    pub(crate) fn new(limit_bytes: usize) -> Self {
        let pool = |limit_bytes| MemoryPool {
            used_bytes: AtomicUsize::new(0),
            limit_bytes,
        };
        Self {
            message_ids: pool(limit_bytes),
            producers: pool(limit_bytes / 2),
        }
    }
}

impl MemoryPool {
    pub fn used_bytes(&self) -> usize {
        self.used_bytes.load(Ordering::Relaxed)
    }

    pub const fn limit_bytes(&self) -> usize {
        self.limit_bytes
    }

    /// Whether a table of this size may grow. Small ones share another eighth, so that one topic does not stop all others.
    pub(crate) fn has_room(&self, table_bytes: usize) -> bool {
        let is_small = table_bytes < self.limit_bytes / SMALL_TABLES;
        let reserve = if is_small { self.limit_bytes / 8 } else { 0 };
        table_bytes < FREE_BYTES || self.used_bytes() < self.limit_bytes + reserve
    }

    /// Internal topics have an eighth beyond that of the small tables.
    pub(crate) fn has_internal_reserve(&self) -> bool {
        self.used_bytes() < self.limit_bytes + self.limit_bytes / 4
    }

    fn resize(&self, charged: &mut usize, bytes: usize) {
        if *charged != bytes {
            self.used_bytes
                .fetch_add(bytes.wrapping_sub(*charged), Ordering::Relaxed);
            *charged = bytes;
        }
    }
}

impl MemoryCharge {
    pub(super) fn new(memory: Arc<TableMemory>, state: &PartitionState) -> Self {
        let mut charge = Self {
            memory,
            message_id_bytes: 0,
            producer_bytes: 0,
        };
        charge.update(state);
        charge
    }

    pub(super) fn update(&mut self, state: &PartitionState) {
        self.resize(
            state.message_ids_size().memory_bytes,
            state.producers_size().memory_bytes,
        );
    }

    fn resize(&mut self, message_id_bytes: usize, producer_bytes: usize) {
        let memory = &self.memory;
        memory
            .message_ids
            .resize(&mut self.message_id_bytes, message_id_bytes);
        memory
            .producers
            .resize(&mut self.producer_bytes, producer_bytes);
    }
}

impl Drop for MemoryCharge {
    fn drop(&mut self) {
        self.resize(0, 0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_tables_are_refused_first() {
        let memory = Arc::new(TableMemory::new(128 << 20));
        let has_room = || [100, 100 << 10, 2 << 20].map(|bytes| memory.message_ids.has_room(bytes));
        let mut charge = MemoryCharge::new(memory.clone(), &PartitionState::new());
        charge.resize(128 << 20, 0);
        assert_eq!(has_room(), [true, true, false]);
        charge.resize(144 << 20, 0);
        assert_eq!(has_room(), [true, false, false]);
        assert!(memory.message_ids.has_internal_reserve());
        drop(charge);
        assert_eq!(has_room(), [true; 3]);
    }
}
