//! Whether the disk of this node is slow or has no space for records.

use std::time::Duration;

use flotilla_storage::Storage;

/// If the disk has been slow or full for this long, no leadership is transferred to this node.
const SUSPICIOUS: Duration = Duration::from_millis(500);

/// Whether other nodes should lead instead of this one.
pub(crate) fn has_strained_disk(storage: &Storage) -> bool {
    strained_for(storage) > SUSPICIOUS
}

pub(crate) fn strained_for(storage: &Storage) -> Duration {
    storage.slow_for().max(storage.no_room_for())
}
