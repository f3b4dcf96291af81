//! The progress of the scrub.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};

use flotilla_types::RaftGroupId;
use parking_lot::Mutex;

/// Statistics of the scrub since the start.
#[derive(Default)]
pub(crate) struct ScrubMeter {
    bytes: AtomicU64,
    passes: AtomicU64,
    pass_bytes: AtomicU64,
    /// The groups that the scrub has given up on, until it has read them or they are gone.
    pub(crate) skipped: Mutex<BTreeSet<RaftGroupId>>,
}

impl ScrubMeter {
    /// Bytes since the start, complete passes, and bytes of the current pass.
    pub(crate) fn read(&self) -> (u64, u64, u64) {
        let read = |number: &AtomicU64| number.load(Ordering::Relaxed);
        (
            read(&self.bytes),
            read(&self.passes),
            read(&self.pass_bytes),
        )
    }

    pub(crate) fn count(&self, bytes: u64) {
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
        self.pass_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    pub(crate) fn begin_pass(&self) {
        self.pass_bytes.store(0, Ordering::Relaxed);
    }

    pub(crate) fn end_pass(&self) {
        self.passes.fetch_add(1, Ordering::Relaxed);
    }
}
