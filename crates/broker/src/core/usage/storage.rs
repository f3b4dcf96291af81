//! The sizes of partitions, and the stored bytes of the principals that write.
//!
//! The sizes of partitions are some seconds old. A node adds what it has accepted since, so a fast producer cannot use
//! this delay to exceed its quota by much.

use std::collections::HashMap;
use std::sync::Arc;

use flotilla_state::metadata::MetadataState;
use flotilla_types::{Principal, RaftGroupId};
use parking_lot::Mutex;

/// The size of each partition: that of its largest replica.
pub(crate) type Sizes = HashMap<RaftGroupId, u64>;

#[derive(Default)]
pub(crate) struct Storage {
    sizes: Mutex<Arc<Sizes>>,
    /// The size of the scheduled messages that wait for each topic.
    scheduled: Mutex<Arc<HashMap<String, u64>>>,
    /// The use of the principals that have written since the sizes were updated.
    used: Mutex<HashMap<Principal, u64>>,
}

impl Storage {
    /// A partition that no node has reported keeps its last size.
    pub(crate) fn update(&self, state: &MetadataState, mut sizes: Sizes) -> Arc<Sizes> {
        let mut current = self.sizes.lock();
        for (group, bytes) in current
            .iter()
            .filter(|(group, _)| !state.is_removed(**group))
        {
            sizes.entry(*group).or_insert(*bytes);
        }
        *current = Arc::new(sizes);
        self.used.lock().clear();
        Arc::clone(&current)
    }

    pub(crate) fn sizes(&self) -> Arc<Sizes> {
        Arc::clone(&self.sizes.lock())
    }

    pub(crate) fn set_scheduled(&self, bytes: HashMap<String, u64>) {
        *self.scheduled.lock() = Arc::new(bytes);
    }

    pub(crate) fn scheduled(&self) -> Arc<HashMap<String, u64>> {
        Arc::clone(&self.scheduled.lock())
    }

    /// Counts a write, unless the limit is reached. The error is the current use.
    pub(crate) fn add(
        &self,
        principal: &Principal,
        bytes: u64,
        limit: u64,
        measure: impl FnOnce() -> u64,
    ) -> Result<(), u64> {
        let known = self.used.lock().get(principal).copied();
        // Outside of the lock, because it visits all topics.
        let measured = known.unwrap_or_else(measure);
        let mut all = self.used.lock();
        let used = all.entry(principal.clone()).or_insert(measured);
        if *used >= limit {
            return Err(*used);
        }
        *used = used.saturating_add(bytes);
        Ok(())
    }
}
