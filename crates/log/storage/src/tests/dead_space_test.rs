//! The space of deleted entries in shared files is reported.

use std::time::Duration;

use flotilla_types::RaftGroupId;

use super::rig::{Rig, World};
use crate::DeadSpace;

fn measure(rig: &Rig) -> DeadSpace {
    rig.pass(Duration::from_secs(2));
    rig.settle();
    rig.storage().dead_space()
}

#[test]
fn removed_groups_count_as_dead_space_while_another_group_keeps_their_files() {
    let mut rig = Rig::new(World::real());
    rig.config.segment_bytes_min = 32 << 10;
    rig.reopen();
    for index in 1..9 {
        for group in 1..31 {
            rig.append(group, index..index + 1, 3_000);
            rig.seal(group, &[]);
        }
    }
    let before = measure(&rig);
    assert!(before.live_bytes > 300_000, "{before:?}");
    assert!(before.dead_bytes < before.live_bytes / 5, "{before:?}");

    for group in (1..31).filter(|group| group % 5 != 0) {
        rig.durably(|done| rig.storage().remove_group(RaftGroupId::new(group), done));
    }
    rig.reopen();
    let after = measure(&rig);
    assert!(after.dead_bytes > before.live_bytes / 2, "{after:?}");
    assert!(after.live_bytes < before.live_bytes / 2, "{after:?}");
}
