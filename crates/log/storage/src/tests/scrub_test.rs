//! The scrub finds damage in data that is not read otherwise, at the configured rate, and reports nothing else.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use flotilla_types::{LogIndex, RaftGroupId};

use super::rig::{Rig, World, entries, log_id};
use crate::disk::Disk;

const GROUP: RaftGroupId = RaftGroupId::new(7);
const WEEK: Duration = Duration::from_secs(7 * 24 * 60 * 60);

/// Advances the clock so that the scrub continues, until it has completed a pass.
fn scrub(rig: &Rig) {
    let passes = rig.storage().usage().scrub_passes;
    rig.pass(WEEK);
    let ended = (0..10_000).any(|_| {
        rig.pass(Duration::from_secs(1));
        rig.settle();
        rig.storage().usage().scrub_passes > passes
    });
    assert!(ended, "{:?}", rig.storage().usage());
}

/// Two groups with segments and leftovers, and with entries in the journal.
fn grown(world: World) -> Rig {
    let mut rig = Rig::new(world);
    rig.config.segment_bytes_min = 16 << 10;
    rig.reopen();
    for group in 7..9 {
        rig.append(group, 1..41, 1_000);
        rig.seal(group, &[40]);
    }
    for round in 0..6 {
        // Runs below a quarter of the segment size stay leftovers.
        for group in 7..9 {
            let end = round * 10 + 50;
            rig.append(group, end - 9..end + 1, 1_000);
            rig.seal(group, &[end - 5, end]);
        }
        rig.append(2, round * 5 + 1..round * 5 + 6, 10_000);
        rig.group(2).allow_sealing(LogIndex::new(1), &[]);
        rig.pass(Duration::from_secs(2));
        rig.settle();
    }
    let usage = rig.storage().usage();
    assert!(usage.leftover_bytes > 20_000, "{usage:?}");
    rig
}

#[test]
fn scrub_repeats_and_finds_nothing_in_an_intact_store() {
    for world in World::both() {
        let rig = grown(world);
        for passes in 1..4 {
            scrub(&rig);
            let usage = rig.storage().usage();
            assert!(usage.scrub_passes >= passes, "{usage:?}");
            assert_eq!(
                (usage.damaged_group_count, usage.damage_found_count),
                (0, 0)
            );
            let sealed = usage.segment_bytes + usage.leftover_bytes;
            assert!(usage.scrub_pass_bytes > sealed / 10 * 9, "{usage:?}");
            // A part of it is purged in the meantime.
            let purged = log_id(1, 15 * passes);
            rig.durably(|done| rig.group(7).purge_to(purged, done));
        }
    }
}

#[test]
fn scrub_keeps_to_its_rate() {
    let mut rig = Rig::simulated();
    rig.append(7, 1..1_001, 1_000);
    rig.seal(7, &[]);
    rig.config.scrub_bytes_per_second = 64 << 10;
    rig.reopen();
    let stored = rig.storage().usage().segment_bytes;
    let mut seconds = 0;
    while rig.storage().usage().scrub_passes == 0 {
        rig.pass(Duration::from_secs(1));
        seconds += 1;
        rig.settle();
        // It may be ahead by one read.
        let read_max = (seconds + 6) * (64 << 10);
        let usage = rig.storage().usage();
        assert!(
            usage.scrubbed_bytes <= read_max,
            "after {seconds} s {usage:?}"
        );
    }
    assert!(rig.storage().usage().scrubbed_bytes >= stored / 10 * 9);
    // The next pass begins a week after this one began.
    rig.pass(WEEK - Duration::from_secs(seconds + 60));
    rig.settle();
    let usage = rig.storage().usage();
    assert_eq!(
        (usage.scrub_passes, usage.scrubbed_bytes),
        (1, usage.scrub_pass_bytes)
    );
    scrub(&rig);
    assert!(rig.storage().usage().scrubbed_bytes > usage.scrubbed_bytes);
}

/// About 1 MB in each of the groups 6 and 7, which a new pass reads in 32 s. The end of group 7 is damaged.
fn slowly_scrubbed() -> Rig {
    let mut rig = Rig::simulated();
    for group in [6, 7] {
        rig.append(group, 1..1_001, 1_000);
        rig.seal(group, &[1_000]);
    }
    assert!(rig.tables().flip_bit(GROUP, LogIndex::new(990), 500));
    rig.config.scrub_bytes_per_second = 64 << 10;
    rig.reopen();
    rig
}

#[test]
fn pass_ends_while_a_group_grows_faster_than_the_scrub_reads() {
    let rig = slowly_scrubbed();
    for second in 0..90 {
        let first = 1_001 + 10 * second;
        rig.append(6, first..first + 10, 20_000);
        rig.seal(6, &[]);
        rig.pass(Duration::from_secs(1));
    }
    assert_eq!(rig.storage().damaged_groups(), [GROUP]);
    assert_eq!(rig.storage().usage().scrub_passes, 1);
}

fn run_for(rig: &Rig, seconds: u64) {
    for _ in 0..seconds {
        rig.pass(Duration::from_secs(1));
        rig.settle();
    }
}

#[test]
fn pass_continues_after_each_restart() {
    let mut rig = slowly_scrubbed();
    let restarts = (0..10).position(|_| {
        rig.reopen();
        run_for(&rig, 10);
        rig.storage().damaged_groups() == [GROUP]
    });
    assert!(restarts > Some(0), "found after {restarts:?} restarts");
}

#[test]
fn data_before_the_position_is_read_again_after_a_restart() {
    let mut rig = slowly_scrubbed();
    run_for(&rig, 20);
    let earlier = RaftGroupId::new(6);
    assert!(rig.tables().flip_bit(earlier, LogIndex::new(5), 500));
    rig.reopen();
    run_for(&rig, 60);
    assert_eq!(rig.storage().damaged_groups(), [earlier, GROUP]);
}

#[test]
fn unreadable_group_is_skipped_and_reported_until_it_is_read() {
    let rig = slowly_scrubbed();
    let unreadable = RaftGroupId::new(6);
    rig.tables().set_unreadable(Some(unreadable));
    scrub(&rig);
    assert_eq!(rig.storage().unreadable_groups(), [unreadable]);
    assert_eq!(rig.storage().damaged_groups(), [GROUP]);
    rig.tables().set_unreadable(None);
    scrub(&rig);
    assert_eq!(rig.storage().unreadable_groups(), []);
}

#[test]
fn scrub_can_be_disabled() {
    let mut rig = Rig::simulated();
    rig.config.scrub_bytes_per_second = 0;
    rig.reopen();
    rig.append(7, 1..101, 1_000);
    rig.seal(7, &[]);
    rig.pass(2 * WEEK);
    rig.settle();
    assert_eq!(rig.storage().usage().scrubbed_bytes, 0);
}

#[test]
fn a_flipped_bit_of_any_stored_entry_is_found() {
    let rig = grown(World::simulated());
    // The first segment is partly purged, and the rest of it is still read.
    rig.durably(|done| rig.group(7).purge_to(log_id(1, 5), done));
    scrub(&rig);
    let last = rig.group(7).bounds().last.unwrap().index.get();
    let mut flipped = 0;
    for index in (6..=last).step_by(7) {
        let index = LogIndex::new(index);
        let bit = 997 * usize::try_from(index.get()).unwrap();
        if !rig.tables().flip_bit(GROUP, index, bit) {
            continue;
        }
        flipped += 1;
        scrub(&rig);
        assert_eq!(rig.storage().damaged_groups(), [GROUP], "entry {index}");
        // The change is undone, and the damage is forgotten as after a reset.
        assert!(rig.tables().flip_bit(GROUP, index, bit));
        rig.storage().engine.damage.forget(GROUP);
    }
    assert!(flipped > 8, "{flipped} entries of {last} were sealed");
    scrub(&rig);
    assert_eq!(rig.storage().damaged_groups(), []);
}

#[test]
fn a_lost_segment_is_found() {
    let rig = grown(World::simulated());
    let (first, _) = rig.tables().segment_ranges(GROUP)[0];
    assert!(rig.tables().lose_segment(GROUP, first));
    scrub(&rig);
    assert_eq!(rig.storage().damaged_groups(), [GROUP]);
}

fn files_ending(dir: &Path, end: &str) -> Vec<PathBuf> {
    let paths = fs::read_dir(dir)
        .unwrap()
        .map(|entry| entry.unwrap().path());
    paths
        .filter(|path| path.to_str().is_some_and(|path| path.ends_with(end)))
        .collect()
}

/// Flips one bit of each payload of group 7 in a file of the tables. Some of them may no longer be needed. Returns
/// whether the file contains any.
fn flip_in_file(path: &Path, last: u64) -> bool {
    let mut bytes = fs::read(path).unwrap();
    let mut found = false;
    for entry in entries(7, 1..last + 1, 1_000) {
        let needle = &entry.payload[500..516];
        if let Some(at) = bytes.windows(16).position(|window| window == needle) {
            bytes[at] ^= 4;
            found = true;
        }
    }
    fs::write(path, bytes).unwrap();
    found
}

#[test]
fn a_flipped_bit_in_a_file_of_rocksdb_is_found() {
    for end in [".sst", ".blob"] {
        let mut rig = grown(World::real());
        let last = rig.group(7).bounds().last.unwrap().index.get();
        rig.close();
        let files = files_ending(&rig.config.data_dir.join("tables"), end);
        let flipped = files.iter().filter(|path| flip_in_file(path, last)).count();
        assert!(flipped > 0, "entries lie in files that end in {end}");
        rig.open().unwrap();
        assert_eq!(rig.storage().damaged_groups(), []);
        scrub(&rig);
        assert_eq!(
            rig.storage().damaged_groups(),
            [GROUP],
            "in a file that ends in {end}"
        );
    }
}

fn watched(rig: &Rig) -> Arc<AtomicBool> {
    let failed = Arc::new(AtomicBool::new(false));
    let noted = Arc::clone(&failed);
    rig.storage()
        .on_failure(Box::new(move |_| noted.store(true, Ordering::Relaxed)));
    failed
}

/// The journal files of a simulated disk, oldest first.
fn journal_files(rig: &Rig) -> Vec<PathBuf> {
    let dir = rig.config.data_dir.join("journal");
    let mut names = rig.disk().list(&dir).unwrap();
    names.retain(|name| Path::new(name).extension().is_some_and(|end| end == "log"));
    names.sort();
    names.into_iter().map(|name| dir.join(name)).collect()
}

fn position_of(rig: &Rig, path: &Path, needle: &[u8]) -> Option<usize> {
    let contents = rig.disk().contents(path).unwrap();
    contents
        .windows(needle.len())
        .position(|window| window == needle)
}

/// Fills journal files with entries that are not applied, so that all of them are needed.
fn filled() -> Rig {
    let mut rig = Rig::simulated();
    // An erasure would replace the files before the next pass.
    rig.config.erase_within = 50 * rig.config.scrub_interval;
    rig.reopen();
    for first in (1..101).step_by(5) {
        rig.append(7, first..first + 5, 1_000);
        if first == 11 {
            let vote = Bytes::from_static(b"the vote of before");
            rig.durably(|done| rig.group(9).save_vote(vote, done));
            let vote = Bytes::from_static(b"the vote that counts");
            rig.durably(|done| rig.group(9).save_vote(vote, done));
        }
    }
    assert!(journal_files(&rig).len() >= 2);
    rig
}

#[test]
fn damage_in_a_full_journal_file_stops_the_node() {
    let rig = filled();
    let failed = watched(&rig);
    scrub(&rig);
    assert!(!failed.load(Ordering::Relaxed));
    let oldest = journal_files(&rig).remove(0);
    let payload = &entries(7, 9..10, 1_000)[0].payload;
    let at = position_of(&rig, &oldest, payload).unwrap();
    rig.disk().flip_bit(&oldest, at + 400, 3).unwrap();
    scrub_until(&rig, || failed.load(Ordering::Relaxed));
    assert_eq!(rig.storage().damaged_groups(), []);
}

/// Like `scrub`, until a condition is true.
fn scrub_until(rig: &Rig, happened: impl Fn() -> bool) {
    rig.pass(WEEK);
    let found = (0..1_000).any(|_| {
        rig.pass(Duration::from_secs(20));
        for _ in 0..100 {
            rig.storage().step();
        }
        happened()
    });
    assert!(found, "{:?}", rig.storage().usage());
}

#[test]
fn a_damaged_vote_in_a_full_journal_file_stops_the_node() {
    let rig = filled();
    let failed = watched(&rig);
    let oldest = journal_files(&rig).remove(0);
    let at = position_of(&rig, &oldest, b"the vote that counts").unwrap();
    rig.disk().flip_bit(&oldest, at, 0).unwrap();
    scrub_until(&rig, || failed.load(Ordering::Relaxed));
}

#[test]
fn damage_to_obsolete_journal_frames_does_not_stop_the_node() {
    let rig = filled();
    let failed = watched(&rig);
    let oldest = journal_files(&rig).remove(0);
    let at = position_of(&rig, &oldest, b"the vote of before").unwrap();
    rig.disk().flip_bit(&oldest, at, 0).unwrap();
    scrub(&rig);
    assert!(!failed.load(Ordering::Relaxed));
    rig.assert_holds(7, &entries(7, 1..101, 1_000));
}
