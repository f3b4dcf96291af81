//! Tests with disks that really lose unsynced data, and with real nodes on these disks.

mod disks;
mod nodes;

use crate::Disk;

/// Whether disks can be mounted here. If not, prints the reason, and the test is skipped.
fn can_mount() -> bool {
    let able = Disk::can_mount();
    if let Err(reason) = &able {
        println!("skipped: {reason}");
    }
    able.is_ok()
}
