//! The space of deleted entries in shared files is reported, and given back.

use flotilla_types::{LogIndex, RaftGroupId};

use super::rig::{Rig, World, entries, entry, log_id};
use crate::tables::keys::EntryKey;
use crate::tables::values::StoredEntry;

/// Groups 1 to 30, with 16 entries each. Without shared segments, all runs become leftovers.
fn fill(mut rig: Rig) -> Rig {
    rig.config.segment_bytes_min = 32 << 10;
    rig.reopen();
    rig.trickle(1..31, 1..17, 1_500);
    rig
}

fn file_bytes(rig: &Rig) -> u64 {
    let files = std::fs::read_dir(rig.config.data_dir.join("tables")).unwrap();
    let paths = files.map(|file| file.unwrap().path());
    let data = paths.filter(|path| {
        path.extension()
            .is_some_and(|end| end == "sst" || end == "blob")
    });
    data.map(|path| path.metadata().unwrap().len()).sum()
}

fn flip_bit_in(rig: &Rig, payload: &[u8]) {
    for file in std::fs::read_dir(rig.config.data_dir.join("tables")).unwrap() {
        let path = file.unwrap().path();
        let mut bytes = std::fs::read(&path).unwrap();
        if let Some(position) = bytes
            .windows(32)
            .position(|window| *window == payload[..32])
        {
            bytes[position] ^= 1;
            std::fs::write(path, bytes).unwrap();
        }
    }
}

#[test]
fn space_of_removed_groups_returns_although_others_share_their_files() {
    for rig in [
        Rig::new(World::real()),
        Rig::new(World::real()).with_shared_segments(),
    ] {
        let mut rig = fill(rig);
        rig.run_for(20);
        let full = file_bytes(&rig);
        assert!(full > 400_000, "{full}");
        assert!(rig.storage().dead_space().dead_bytes < full / 5);

        rig.remove((1..31).filter(|group| group % 5 != 0));
        rig.run_for(1);
        assert!(rig.storage().dead_space().dead_bytes > full / 2);
        rig.reopen();
        rig.run_for(60);
        assert!(
            file_bytes(&rig) < full / 3,
            "{} of {full}",
            file_bytes(&rig)
        );
        assert!(rig.storage().dead_space().dead_bytes < full / 10);
        rig.reopen();
        for group in (5..31).step_by(5) {
            rig.assert_holds(group, &entries(group, 1..17, 1_500));
        }
    }
}

#[test]
fn damage_that_rewriting_meets_is_reported_and_delays_the_erasure_until_the_reset() {
    for rig in [
        Rig::new(World::real()),
        Rig::new(World::real()).with_shared_segments(),
    ] {
        let mut rig = fill(rig);
        rig.config.scrub_bytes_per_second = 0;
        rig.config.erase_within = std::time::Duration::from_secs(60);
        rig.close();
        flip_bit_in(&rig, &entry(5, 2, 1, 1_500).payload);
        rig.open().unwrap();
        let damaged = RaftGroupId::new(5);
        for group in 1..31 {
            rig.durably(|done| rig.group(group).purge_to(log_id(1, 1), done));
        }
        rig.run_for(70);
        // Neighbours can share the damaged block.
        let reported = rig.storage().damaged_groups();
        assert!(
            reported.contains(&damaged) && reported.len() < 8,
            "{reported:?}"
        );
        assert!(!rig.storage().erasure_delay().is_zero());
        rig.assert_holds(20, &entries(20, 2..17, 1_500));

        for group in reported {
            rig.durably(|done| rig.storage().reset_group(group, done));
        }
        rig.run_for(100);
        assert!(rig.storage().erasure_delay().is_zero());
        assert_eq!(rig.storage().damaged_groups(), []);
    }
}

/// Goal: releases up to 0.3.0 copied grown leftovers into a segment, and a crash could leave both.
#[test]
fn leftovers_that_are_also_in_a_segment_are_deleted_at_a_start() {
    let mut rig = fill(Rig::simulated());
    let group = RaftGroupId::new(3);
    let last = rig.tables().leftover_indexes(group).pop_last().unwrap();
    let tables = &rig.storage().engine.tables;
    let mut segment = tables
        .begin_segment(EntryKey::new(group, LogIndex::new(1)))
        .unwrap();
    let mut value = Vec::new();
    for entry in entries(3, 1..last.next().get(), 1_500) {
        StoredEntry::encode(group, &entry, &mut value);
        segment
            .put(EntryKey::new(group, entry.id.index), &value)
            .unwrap();
    }
    segment.ingest().unwrap();
    rig.reopen();
    rig.settle();
    assert!(rig.tables().leftover_indexes(group).is_empty());
    rig.assert_holds(3, &entries(3, 1..17, 1_500));
}
