//! A store with its own threads on a real disk, with concurrent writers, readers, sealing and purging.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::scope;
use std::time::{Duration, Instant};

use flotilla_types::{LogIndex, RaftGroupId};

use super::rig::{entries, entry, log_id};
use crate::config::StorageConfig;
use crate::disk::SimDisk;
use crate::group::{GroupLog, Row};
use crate::seams::{Seams, TablesFactory};
use crate::storage::Storage;
use crate::tables::memory::MemoryTables;

const GROUPS: std::ops::Range<u32> = 1..4;
const BATCHES: u64 = 120;
const BATCH: u64 = 10;
const END: u64 = 1 + BATCHES * BATCH;
/// Number of entries that remain when the rest is purged.
const KEPT: u64 = 400;
const TIMEOUT: Duration = Duration::from_secs(20);

fn config(dir: &std::path::Path) -> StorageConfig {
    let mut config = StorageConfig::new(dir.join("data"));
    config.journal_file_bytes = 64 << 10;
    config.journal_bytes_max = 256 << 10;
    config.journal_bytes_kept = 0;
    config.segment_bytes_target = 64 << 10;
    config.segment_bytes_min = 8 << 10;
    config.tail_cache_bytes = 16 << 10;
    config
}

fn confirmed(results: &Receiver<bool>) {
    assert!(
        results
            .recv_timeout(TIMEOUT)
            .expect("every change is answered")
    );
}

/// The writers do not wait for the sealer, so it may not have had its turn yet.
fn await_sealing(storage: &Storage, written_before: u64) {
    let deadline = Instant::now() + TIMEOUT;
    while storage.usage().sealed_bytes_written == written_before {
        assert!(Instant::now() < deadline, "{:?}", storage.usage());
        std::thread::yield_now();
    }
}

/// Writes a log in batches, applies it, ends intervals, and purges old entries.
fn write(log: &GroupLog) {
    let group = log.id().get();
    let (sender, results) = channel();
    for batch in 0..BATCHES {
        let first = 1 + batch * BATCH;
        let last = LogIndex::new(first + BATCH - 1);
        let done_sender = sender.clone();
        log.append(
            entries(group, first..first + BATCH, 700),
            Box::new(move |outcome| done_sender.send(outcome.is_ok()).unwrap()),
        );
        confirmed(&results);
        let boundaries: &[LogIndex] = if batch % 8 == 7 { &[last] } else { &[] };
        log.allow_sealing(last, boundaries);
        let value = bytes::Bytes::from(last.get().to_string());
        log.write_rows(
            Some(last),
            vec![Row::Put {
                key: b"applied".to_vec(),
                value,
            }],
            None,
        );
        if batch % 20 == 19 && last.get() > KEPT {
            let done_sender = sender.clone();
            log.purge_to(
                log_id(1, last.get() - KEPT),
                Box::new(move |outcome| done_sender.send(outcome.is_ok()).unwrap()),
            );
            confirmed(&results);
        }
    }
}

/// Reads repeatedly from the start of the log, while the log grows and is purged.
fn read(log: &GroupLog) {
    let mut next = LogIndex::new(1);
    while next < LogIndex::new(END) {
        let bounds = log.bounds();
        next = bounds
            .last_purged
            .map_or(next, |purged| next.max(purged.index.next()));
        for found in log.read(next..LogIndex::new(END), 20_000).unwrap() {
            assert_eq!(found.id.index, next, "group {}", log.id());
            assert!(
                found == entry(log.id().get(), next.get(), 1, 700),
                "entry {next}"
            );
            next = next.next();
        }
        // Sometimes it reads older entries again.
        if next.get().is_multiple_of(7) && next < LogIndex::new(END) {
            next = LogIndex::new(next.get().saturating_sub(100).max(1));
            std::thread::yield_now();
        }
    }
}

#[test]
fn readers_see_every_entry_while_it_moves_and_a_reopen_finds_them_all() {
    let dir = tempfile::tempdir().unwrap();
    let storage = Storage::open(config(dir.path()), Seams::real()).unwrap();
    storage.enable_shared_segments();
    let log = |storage: &Storage, id| storage.group(RaftGroupId::new(id)).unwrap();
    scope(|scope| {
        for id in GROUPS {
            let (writer, reader) = (log(&storage, id), log(&storage, id));
            scope.spawn(move || write(&writer));
            scope.spawn(move || read(&reader));
        }
    });
    await_sealing(&storage, 0);
    storage.close();
    let storage = Storage::open(config(dir.path()), Seams::real()).unwrap();
    for id in GROUPS {
        let log = log(&storage, id);
        let first = log
            .bounds()
            .last_purged
            .map_or(1, |purged| purged.index.get() + 1);
        assert_eq!(first, END - KEPT);
        let found = log
            .read(LogIndex::new(first)..LogIndex::new(END), 1 << 30)
            .unwrap();
        assert!(found == entries(id, first..END, 700), "group {id}");
        assert_eq!(
            log.row(b"applied").unwrap(),
            Some((END - 1).to_string().into_bytes())
        );
    }
    storage.close();
}

const LIVES: u64 = 25;
const LIFE_END: u64 = 301;

/// Writes and resets the log repeatedly. Each life is written in a separate term and applied.
fn live(storage: &Storage, log: &GroupLog) {
    let (sender, results) = channel();
    for life in 1..=LIVES {
        let log = storage.group(log.id()).unwrap();
        let written = storage.usage().sealed_bytes_written;
        for first in (1..LIFE_END).step_by(20) {
            let batch = (first..first + 20).map(|index| entry(log.id().get(), index, life, 700));
            let done_sender = sender.clone();
            log.append(
                batch.collect(),
                Box::new(move |outcome| done_sender.send(outcome.is_ok()).unwrap()),
            );
            confirmed(&results);
            log.allow_sealing(LogIndex::new(first + 19), &[]);
        }
        // Some resets end a life with sealed entries, and the others race with the sealer.
        if life.is_multiple_of(5) {
            await_sealing(storage, written);
        }
        if life < LIVES {
            let done_sender = sender.clone();
            let done =
                Box::new(move |outcome: Result<(), _>| done_sender.send(outcome.is_ok()).unwrap());
            storage.reset_group(log.id(), done);
            confirmed(&results);
        }
    }
}

/// Reads at random positions until the last life is complete. The result of a read always belongs to one life, and
/// an ended life never returns.
fn watch(log: &GroupLog) {
    let mut life = 0;
    let mut next = 1;
    let last = LogIndex::new(LIFE_END - 1);
    while life < LIVES || log.bounds().last.map(|last| last.index) != Some(last) {
        next = (next * 7 + 3) % LIFE_END;
        let found = log
            .read(LogIndex::new(next)..LogIndex::new(LIFE_END), 30_000)
            .unwrap();
        if let Some(first) = found.first() {
            let term = first.id.term.get();
            assert!(term >= life, "life {life} is over, and {term} came back");
            life = term;
        }
        for (found, index) in found.iter().zip(next..) {
            let expected = entry(log.id().get(), index, life, 700);
            assert!(*found == expected, "{} in life {life}", found.id);
        }
        std::thread::yield_now();
    }
}

#[test]
fn readers_never_mix_logs_across_a_reset_or_report_it_as_damage() {
    let dir = tempfile::tempdir().unwrap();
    let storage = Storage::open(config(dir.path()), Seams::real()).unwrap();
    storage.enable_shared_segments();
    let log = |storage: &Storage, id| storage.group(RaftGroupId::new(id)).unwrap();
    scope(|scope| {
        for id in GROUPS {
            let (writer, reader) = (log(&storage, id), log(&storage, id));
            let storage = &storage;
            scope.spawn(move || live(storage, &writer));
            scope.spawn(move || watch(&reader));
        }
    });
    assert_eq!(storage.damaged_groups(), []);
    storage.close();
    let storage = Storage::open(config(dir.path()), Seams::real()).unwrap();
    for id in GROUPS {
        let found = log(&storage, id).read(LogIndex::new(1)..LogIndex::new(LIFE_END), 1 << 30);
        let expected = (1..LIFE_END).map(|index| entry(id, index, LIVES, 700));
        assert!(found.unwrap() == expected.collect::<Vec<_>>(), "group {id}");
    }
    storage.close();
}

/// Appends entries until an append gets no response, and returns its index.
fn append_until_full(
    log: &GroupLog,
    first: u64,
    sender: &Sender<bool>,
    results: &Receiver<bool>,
) -> u64 {
    let mut next = first;
    loop {
        let done_sender = sender.clone();
        log.append(
            entries(log.id().get(), next..next + 1, 10_000),
            Box::new(move |outcome| done_sender.send(outcome.is_ok()).unwrap()),
        );
        match results.recv_timeout(Duration::from_secs(1)) {
            Ok(is_durable) => assert!(is_durable),
            Err(_) => return next,
        }
        next += 1;
    }
}

#[test]
fn writes_wait_on_a_full_disk_and_do_not_fail() {
    let (disk, tables) = (SimDisk::new(), MemoryTables::new());
    let seams = Seams {
        disk: Arc::new(disk.clone()),
        tables: TablesFactory::memory(&tables),
        ..Seams::real()
    };
    let storage = Storage::open(config("/".as_ref()), seams).unwrap();
    let log = storage.group(RaftGroupId::new(1)).unwrap();
    let (sender, results) = channel();
    disk.set_capacity(Some(0));
    let waiting = append_until_full(&log, 1, &sender, &results);
    assert_eq!(storage.stalled_for(), Duration::ZERO);
    disk.set_capacity(None);
    confirmed(&results);

    disk.set_capacity(Some(0));
    append_until_full(&log, waiting + 1, &sender, &results);
    storage.close();
    assert_eq!(results.recv_timeout(TIMEOUT), Ok(false), "it says so");
}

#[test]
fn deferred_appends_complete_in_order_before_the_listener_is_called() {
    let dir = tempfile::tempdir().unwrap();
    let storage = Storage::open(config(dir.path()), Seams::real()).unwrap();
    let (sender, events) = channel();
    let listener = sender.clone();
    storage.on_completed(Box::new(move || {
        // The writer calls it again when the store is closed.
        let _ = listener.send(None);
    }));
    for group in GROUPS {
        let log = storage.group(RaftGroupId::new(group)).unwrap();
        let done = sender.clone();
        log.append_deferred(
            entries(group, 1..2, 100),
            Box::new(move |outcome| done.send(outcome.ok().map(|()| group)).unwrap()),
        );
    }
    storage.start_write();
    let next = || events.recv_timeout(TIMEOUT).unwrap();
    let completed = std::iter::repeat_with(next).flatten().take(GROUPS.len());
    assert!(completed.eq(GROUPS));
    assert_eq!(events.recv_timeout(TIMEOUT), Ok(None));
    storage.close();
}
