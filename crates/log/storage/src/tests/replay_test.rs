//! The reads of consumers, which go past RocksDB, on a real disk.

use std::fs::{self, File};
use std::io::Read;
use std::os::fd::AsFd;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::PathBuf;

use flotilla_pages::{Part, Pipe, Transfer, TransferError};
use flotilla_types::{LogIndex, RaftGroupId};

use super::rig::{Rig, World, entry};
use crate::config::StorageConfig;
use crate::entry::LogEntry;
use crate::error::StorageError;
use crate::lend::LentEntry;
use crate::read::open_segment;
use crate::tables::keys::EntryKey;

const GROUP: u32 = 3;
/// Entries that share a block, that fill one, and that can be lent.
const SIZES: [usize; 8] = [0, 300, 9_000, 40_000, 70_000, 150_000, 150_000, 5];
const LARGE: usize = 150_000;

fn rig() -> Rig {
    rig_of_level_3().with_shared_segments()
}

fn rig_of_level_3() -> Rig {
    let world = World::real();
    let World::Real(directory) = &world else {
        unreachable!()
    };
    let mut config = StorageConfig::new(directory.path().join("data"));
    config.journal_file_bytes = 1 << 20;
    config.journal_bytes_max = 64 << 20;
    config.journal_bytes_kept = 0;
    config.disk_reserve_bytes = 1 << 20;
    config.tail_cache_bytes = 0;
    config.segment_bytes_target = 2 << 20;
    Rig::configured(world, config)
}

fn write(rig: &Rig, sizes: impl IntoIterator<Item = usize>) -> Vec<LogEntry> {
    let first = rig
        .group(GROUP)
        .bounds()
        .last
        .map_or(0, |last| last.index.get() + 1);
    let entries = (first..)
        .zip(sizes)
        .map(|(index, bytes)| entry(GROUP, index, 1, bytes));
    let entries: Vec<_> = entries.collect();
    for few in entries.chunks(4) {
        rig.durably(|done| rig.group(GROUP).append(few.to_vec(), done));
    }
    entries
}

fn seal_all(rig: &Rig) {
    rig.seal(
        GROUP,
        &[rig.group(GROUP).bounds().last.unwrap().index.get()],
    );
}

fn files(rig: &Rig, directory: &str) -> Vec<PathBuf> {
    let found = fs::read_dir(rig.config.data_dir.join(directory)).unwrap();
    let mut paths: Vec<_> = found.map(|file| file.unwrap().path()).collect();
    paths.sort();
    paths
}

fn segment_file(rig: &Rig) -> PathBuf {
    let mut paths = files(rig, "tables");
    paths.retain(|path| path.extension().is_some_and(|extension| extension == "sst"));
    paths
        .into_iter()
        .max_by_key(|path| path.metadata().unwrap().len())
        .unwrap()
}

fn flip(path: &PathBuf, position: u64) {
    let file = File::options().read(true).write(true).open(path).unwrap();
    let mut byte = [0];
    file.read_exact_at(&mut byte, position).unwrap();
    file.write_all_at(&[byte[0] ^ 1], position).unwrap();
}

fn from(first: u64) -> std::ops::Range<LogIndex> {
    LogIndex::new(first)..LogIndex::new(u64::MAX)
}

/// The payload, as a client would receive it.
fn receive(entry: LentEntry) -> Result<Vec<u8>, TransferError> {
    let (socket, mut receiver) = std::os::unix::net::UnixStream::pair().unwrap();
    socket.set_nonblocking(true).unwrap();
    let parts = std::iter::once(Part::Memory(entry.head)).chain(entry.rest.map(Part::File));
    let mut transfer = Transfer::new(Pipe::open().unwrap(), parts);
    let mut payload = Vec::new();
    while !transfer.is_complete() {
        transfer = transfer.fill()?;
        let count = transfer.send(socket.as_fd()).unwrap();
        (&mut receiver)
            .take(count as u64)
            .read_to_end(&mut payload)
            .unwrap();
    }
    Ok(payload)
}

/// Goal: another version of RocksDB does not turn the direct reads off unnoticed.
#[test]
fn every_entry_of_a_segment_is_found_without_rocksdb() {
    for rig in [rig(), rig_of_level_3()] {
        // The index shortens a key where the last byte of the log index overflows.
        let entries = write(&rig, SIZES.into_iter().chain([33_000; 330]));
        seal_all(&rig);
        let engine = &rig.storage().engine;
        let log = engine.sealed_log(RaftGroupId::new(GROUP)).unwrap();
        for (position, entry) in entries.iter().enumerate() {
            let piece = log.piece_at(entry.id.index).unwrap();
            let segment = open_segment(engine, log.group, &piece).unwrap();
            let key = EntryKey::new(log.group, entry.id.index);
            let found = segment.read(key, piece.last, 100_000).unwrap();
            assert!(found == entries[position..][..found.len()], "at {position}");
        }
    }
}

#[test]
fn lent_entry_arrives_whole_after_its_file_was_rewritten() {
    let rig = rig();
    let entries = write(&rig, [LARGE; 8]);
    seal_all(&rig);
    let old_file = segment_file(&rig);
    let lent = rig.group(GROUP).lend(from(5), 1).unwrap().remove(0);
    assert!(lent.rest.is_some());
    rig.durably(|done| rig.group(GROUP).purge_to(entries[4].id, done));
    rig.pass(rig.config.erase_within / 2);
    rig.run_for(5);
    assert!(!old_file.exists());
    assert!(receive(lent).unwrap() == entries[5].payload);
    let again = rig.group(GROUP).lend(from(5), 1).unwrap().remove(0);
    assert!(receive(again).unwrap() == entries[5].payload);
}

#[test]
fn lent_entries_arrive_whole_from_segments_and_the_journal() {
    let rig = rig();
    let mut entries = write(&rig, SIZES.repeat(3));
    seal_all(&rig);
    let sealed_count = entries.len() as u64;
    entries.extend(write(&rig, SIZES));
    let lent = rig.group(GROUP).lend(from(0), usize::MAX).unwrap();
    assert_eq!(lent.len(), entries.len());
    let in_files = lent.iter().filter(|entry| entry.rest.is_some());
    let indexes: Vec<_> = in_files.map(|entry| entry.index.get()).collect();
    assert!(indexes[0] < sealed_count && indexes[indexes.len() - 1] >= sealed_count);
    for (lent, entry) in lent.into_iter().zip(entries) {
        assert_eq!((lent.index, lent.kind), (entry.id.index, entry.kind));
        assert!(receive(lent).unwrap() == entry.payload, "{}", entry.id);
    }
}

#[test]
fn bit_that_flips_after_lending_ends_the_transfer_and_is_reported() {
    let rig = rig();
    write(&rig, [LARGE; 8]);
    seal_all(&rig);
    // RocksDB has the first block of a new segment in its cache, and would not meet the damage.
    let lent = rig.group(GROUP).lend(from(0), 1).unwrap().remove(0);
    flip(&segment_file(&rig), 100_000);
    assert!(matches!(receive(lent), Err(TransferError::Checksum)));
    assert_eq!(rig.storage().damaged_groups(), [RaftGroupId::new(GROUP)]);
}

#[test]
fn flipped_bit_gives_the_right_entries_or_an_error() {
    let rig = rig();
    let entries = write(&rig, SIZES.repeat(3));
    seal_all(&rig);
    let path = segment_file(&rig);
    let end = path.metadata().unwrap().len();
    // The headers of the first entries, some payloads, and the index with the footer.
    let positions = (0..80)
        .chain((80..end).step_by(99_991))
        .chain((end - 1_800..end).step_by(7));
    for position in positions {
        flip(&path, position);
        match rig.group(GROUP).read_at_least(from(0), usize::MAX) {
            Ok(found) => assert!(found == entries, "at {position}"),
            Err(error) => assert!(
                matches!(
                    error,
                    StorageError::DamagedEntry { .. } | StorageError::MissingEntry { .. }
                ),
                "at {position}: {error}"
            ),
        }
        flip(&path, position);
    }
}

/// Goal: pages that a socket may still hold are not overwritten by later records.
#[test]
fn lent_journal_file_is_not_used_again() {
    let rig = rig();
    write(&rig, [LARGE; 16]);
    let first = File::open(&files(&rig, "journal")[0]).unwrap();
    let lent = rig.group(GROUP).lend(from(0), 1).unwrap();
    assert!(lent[0].rest.is_some());
    drop(lent);
    seal_all(&rig);
    assert_eq!(first.metadata().unwrap().nlink(), 0);
}

/// Goal: a file that stays open for the next read neither keeps its space nor serves a later life of the group.
#[test]
fn reset_closes_the_segments_of_a_replay() {
    let rig = rig_of_level_3();
    write(&rig, [LARGE; 8]);
    seal_all(&rig);
    let replay = || rig.group(GROUP).read_at_least(from(0), usize::MAX).unwrap();
    assert_eq!(replay().len(), 8);
    rig.durably(|done| rig.storage().reset_group(RaftGroupId::new(GROUP), done));
    rig.settle();
    let anew: Vec<_> = (0..8).map(|index| entry(GROUP, index, 2, LARGE)).collect();
    for few in anew.chunks(4) {
        rig.durably(|done| rig.group(GROUP).append(few.to_vec(), done));
    }
    seal_all(&rig);
    assert!(replay() == anew);
}
