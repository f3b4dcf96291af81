//! Records that were deleted before a group read them.

use std::collections::BTreeMap;
use std::mem;

use flotilla_types::Offset;
use tracing::warn;

use crate::PartitionName;

/// Records that were deleted, by retention or by `delete-records`, before the group read them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MissedRecords {
    pub name: PartitionName,
    /// Offset of the first missed record.
    pub start: Offset,
    /// The offset at which the group continues.
    pub end: Offset,
}

impl MissedRecords {
    pub fn count(&self) -> u64 {
        self.end.get().saturating_sub(self.start.get())
    }
}

/// Missed records that have not yet been reported to the application and to the cluster.
#[derive(Debug, Default)]
pub(super) struct MissedLog {
    unreported: Vec<MissedRecords>,
    /// Counts that the next offset commit reports to the broker.
    uncounted: BTreeMap<PartitionName, u64>,
}

impl MissedLog {
    pub(super) fn note(&mut self, missed: MissedRecords) {
        warn!(
            partition = %missed.name,
            start = %missed.start,
            end = %missed.end,
            "records were deleted before the group read them"
        );
        *self.uncounted.entry(missed.name.clone()).or_default() += missed.count();
        self.unreported.push(missed);
    }

    pub(super) fn take_unreported(&mut self) -> Vec<MissedRecords> {
        mem::take(&mut self.unreported)
    }

    pub(super) fn uncounted(&self, name: &PartitionName) -> u64 {
        self.uncounted.get(name).copied().unwrap_or_default()
    }

    pub(super) fn note_counted(&mut self, name: &PartitionName) {
        self.uncounted.remove(name);
    }
}
