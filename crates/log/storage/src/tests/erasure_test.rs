//! Deleted entries leave every file within `erase_within`.

use std::fs;
use std::time::Duration;

use super::rig::{Rig, World, entries, entry, log_id};

const BYTES: usize = 600;

fn is_on_disk(rig: &Rig, group: u32, index: u64) -> bool {
    let payload = entry(group, index, 1, BYTES).payload;
    let directories =
        ["journal", "tables"].map(|name| fs::read_dir(rig.config.data_dir.join(name)).unwrap());
    directories.into_iter().flatten().any(|file| {
        // RocksDB may have deleted it since.
        let contents = fs::read(file.unwrap().path()).unwrap_or_default();
        contents.windows(32).any(|window| *window == payload[..32])
    })
}

#[test]
fn few_deleted_entries_leave_a_quiet_store_that_is_often_restarted() {
    for mut rig in [
        Rig::new(World::real()),
        Rig::new(World::real()).with_shared_segments(),
    ] {
        rig.config.segment_bytes_min = 32 << 10;
        rig.config.erase_within = Duration::from_secs(160);
        rig.reopen();
        rig.trickle(1..21, 1..31, BYTES);
        // These are never applied, so they cannot be sealed.
        rig.append(30, 1..21, BYTES);
        rig.remove([3]);
        rig.durably(|done| rig.group(4).purge_to(log_id(1, 2), done));
        let deleted = [(3, 1), (3, 15), (3, 30), (4, 2)];
        assert!(
            deleted
                .iter()
                .all(|(group, index)| is_on_disk(&rig, *group, *index))
        );

        for _ in 0..5 {
            rig.run_for(31);
            assert!(rig.storage().erasure_delay().is_zero());
            rig.reopen();
        }
        for (group, index) in deleted {
            assert!(
                !is_on_disk(&rig, group, index),
                "entry {index} of group {group}"
            );
        }
        rig.assert_holds(4, &entries(4, 3..31, BYTES));
        rig.assert_holds(5, &entries(5, 1..31, BYTES));
        rig.assert_holds(30, &entries(30, 1..21, BYTES));
    }
}

#[test]
fn sweep_rewrites_nothing_if_nothing_was_deleted() {
    let rig = Rig::simulated().with_shared_segments();
    rig.trickle(1..21, 1..31, BYTES);
    for _ in 0..3 {
        rig.pass(rig.config.erase_within / 2);
        rig.run_for(10);
    }
    assert!(rig.storage().erasure_delay().is_zero());
    assert_eq!(rig.storage().usage().rewritten_bytes, 0);
}

#[test]
fn purged_part_of_a_segment_is_erased_after_an_upgrade() {
    let rig = Rig::new(World::real());
    rig.append(7, 1..41, BYTES);
    rig.seal(7, &[20, 40]);
    assert_eq!(rig.storage().usage().segment_count, 2);
    let mut rig = rig.with_shared_segments();
    rig.durably(|done| rig.group(7).purge_to(log_id(1, 5), done));
    rig.pass(rig.config.erase_within / 2);
    rig.run_for(10);
    assert!(!is_on_disk(&rig, 7, 5));
    rig.reopen();
    rig.assert_holds(7, &entries(7, 6..41, BYTES));
}

#[test]
fn removed_groups_leave_no_files_behind() {
    let rig = Rig::new(World::real()).with_shared_segments();
    for group in 1..6 {
        rig.append(group, 1..3, BYTES);
        rig.remove([group]);
        rig.pass(rig.config.erase_within / 2);
        rig.run_for(3);
    }
    assert_eq!(rig.storage().dead_space().dead_bytes, 0);
}
