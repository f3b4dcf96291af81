//! The memory limit of the tail cache. It determines which written payloads are removed from memory next.
//!
//! Payloads that are not on disk yet must stay in memory. They are added to this list only when they are written.
//! The oldest written payloads of all groups are removed first.

use std::collections::VecDeque;
use std::sync::Arc;

use flotilla_types::LogId;

use super::group::Group;

/// Memory that an entry needs in addition to its payload.
const ENTRY_OVERHEAD_BYTES: usize = 64;

#[derive(Debug)]
pub(crate) struct CacheBudget {
    bytes_max: usize,
    bytes: usize,
    written: VecDeque<Run>,
}

/// The entries of one append.
#[derive(Debug)]
struct Run {
    group: Arc<Group>,
    last: LogId,
    bytes: usize,
}

impl CacheBudget {
    pub(crate) const fn new(bytes_max: usize) -> Self {
        Self {
            bytes_max,
            bytes: 0,
            written: VecDeque::new(),
        }
    }

    /// Adds entries up to `last`, which are on disk. Their payloads may now be removed from memory.
    pub(crate) fn add(&mut self, group: &Arc<Group>, last: LogId, count: usize, bytes: usize) {
        let bytes = bytes + count * ENTRY_OVERHEAD_BYTES;
        self.bytes += bytes;
        self.written.push_back(Run {
            group: Arc::clone(group),
            last,
            bytes,
        });
    }

    /// Removes the oldest payloads from memory until the limit is met.
    pub(crate) fn enforce(&mut self) {
        while self.bytes > self.bytes_max
            && let Some(oldest) = self.written.pop_front()
        {
            self.bytes -= oldest.bytes;
            oldest.group.index.lock().evict_to(oldest.last);
        }
    }
}
