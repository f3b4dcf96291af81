//! The behaviour of a store on an almost full or full disk. It frees space that it does not need, and deletions
//! succeed.

use bytes::Bytes;

use super::rig::{Rig, entries};
use crate::disk::Disk;
use crate::group::Row;

fn spare_files(rig: &Rig) -> usize {
    rig.storage().engine.journal.spare_files()
}

#[test]
fn spare_files_are_released_when_space_is_needed() {
    for is_short in [true, false] {
        let rig = Rig::simulated();
        // Many writes, because a large one gets a file of its own size.
        for first in (1..201).step_by(10) {
            rig.append(7, first..first + 10, 1_000);
        }
        rig.remove([7]);
        rig.run_for(2);
        assert!(spare_files(&rig) >= 3, "{}", spare_files(&rig));
        if is_short {
            rig.leave_free(10_000);
            rig.run_for(1);
            assert!(rig.storage().accepts_writes());
            assert!(spare_files(&rig) < 3);
        } else {
            rig.run_for(25);
            assert_eq!(spare_files(&rig), 2);
        }
        rig.append(8, 1..51, 1_000);
        rig.assert_holds(8, &entries(8, 1..51, 1_000));
    }
}

/// A store that reserves 2 MiB for a full disk.
fn with_ballast() -> Rig {
    let mut rig = Rig::simulated();
    rig.close();
    rig.config.disk_reserve_bytes = 6 << 20;
    rig.open().unwrap();
    rig.run_for(1);
    rig
}

#[test]
fn a_group_is_removed_on_a_full_disk_and_the_next_start_has_room() {
    let mut rig = with_ballast();
    rig.append(7, 1..101, 1_000);
    rig.seal(7, &[100]);
    assert!(rig.storage().usage().segment_count > 0);
    rig.leave_free(0);
    let rows = vec![Row::Put {
        key: b"k".to_vec(),
        value: Bytes::from_static(b"v"),
    }];
    rig.append(8, 1..2, 10);
    rig.durably(|done| rig.group(8).write_rows(None, rows, Some(done)));
    rig.remove([7]);
    rig.run_for(1);
    assert_eq!(rig.storage().usage().segment_count, 0);
    rig.disk().set_capacity(None);
    rig.run_for(1);

    rig.leave_free(0);
    rig.reopen();
    let free = rig.disk().free_bytes(&rig.config.data_dir).unwrap();
    assert!(free >= 1 << 20, "{free}");
    rig.assert_holds(8, &entries(8, 1..2, 10));
}

#[test]
fn journal_files_are_released_even_if_nothing_can_be_sealed() {
    let rig = Rig::simulated();
    rig.append(7, 1..401, 1_000);
    rig.append(8, 1..101, 1_000);
    rig.leave_free(0);
    rig.seal(8, &[100]);
    assert_eq!(rig.storage().usage().segment_count, 0);
    assert!(rig.storage().sealing_trouble().is_some());
    let last = rig.group(7).bounds().last.unwrap();
    rig.durably(|done| rig.group(7).purge_to(last, done));
    rig.run_for(3);
    let journal_bytes = rig.storage().usage().journal_bytes;
    assert!(journal_bytes < 300_000, "{journal_bytes}");
    rig.assert_holds(8, &entries(8, 1..101, 1_000));
}

#[test]
fn space_for_a_start_outlasts_that_of_the_running_store() {
    let rig = Rig::simulated();
    rig.run_for(2);
    let exists = |name| rig.disk().open(&rig.config.data_dir.join(name)).is_ok();
    assert!(exists("ballast"));
    rig.leave_free(0);
    assert!(!rig.storage().engine.space.finds_room_for(1 << 30));
    assert!(!exists("ballast"));
    assert!(exists("ballast-for-start"));
}

#[test]
fn few_live_entries_do_not_keep_a_dead_journal_on_a_full_disk() {
    let mut rig = with_ballast().with_shared_segments();
    rig.config.journal_bytes_max = 8 << 20;
    rig.config.journal_bytes_kept = 8 << 20;
    rig.reopen();
    for index in 1..9 {
        rig.append(7, index..index + 1, 40_000);
        rig.append(8, index..index + 1, 5_000);
    }
    rig.seal(8, &[]);
    rig.remove([7]);
    assert!(rig.storage().usage().journal_bytes > 400_000);
    rig.leave_free((1 << 20) + 60_000);
    rig.run_for(3);
    assert!(rig.storage().usage().journal_bytes < 140_000);
    rig.assert_holds(8, &entries(8, 1..9, 5_000));
}

#[test]
fn run_that_does_not_fit_is_sealed_in_parts() {
    let mut rig = Rig::simulated().with_shared_segments();
    rig.config.segment_bytes_target = 1 << 20;
    rig.reopen();
    for index in 1..21 {
        rig.append(7, index..index + 1, 25_000);
    }
    rig.leave_free((1 << 20) + 200_000);
    rig.seal(7, &[]);
    rig.run_for(3);
    assert!(rig.storage().accepts_writes());
    rig.assert_holds(7, &entries(7, 1..21, 25_000));
}
