//! The data directory of a node, which can be copied, and read without starting the node.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use flotilla_storage::{
    CrashStyle, GroupLog, LogEntry, MemoryTables, OpenError, Seams, SimDisk, Storage,
    StorageConfig, StorageError, TablesFactory, Threads,
};
use flotilla_types::{LogId, LogIndex, RaftGroupId};

use crate::time::Time;

const READ_BYTES: usize = 1 << 20;

#[derive(Default)]
pub(crate) struct Directory {
    pub(crate) disk: SimDisk,
    pub(crate) tables: MemoryTables,
    /// Whether the directory contains `restored.signal`.
    pub(crate) has_restored_signal: Arc<AtomicBool>,
}

/// The Raft logs in a directory.
pub(crate) struct Logs(BTreeMap<RaftGroupId, Log>);

struct Log {
    last: Option<LogId>,
    entries: BTreeMap<LogIndex, LogEntry>,
}

impl Directory {
    pub(crate) fn open(&self, time: &Time, journal_salt: u64) -> Result<Storage, OpenError> {
        let seams = Seams {
            disk: Arc::new(self.disk.clone()),
            tables: TablesFactory::memory(&self.tables),
            clock: Arc::new(time.clone()),
            threads: Threads::Stepped,
            journal_salt,
        };
        Storage::open(storage_config(), seams)
    }

    /// A snapshot of the volume, with `restored.signal`. The node may be running.
    pub(crate) fn declared_copy(&self) -> Self {
        let (disk, tables) = (self.disk.fork(), self.tables.fork());
        disk.crash(CrashStyle::Process);
        tables.crash(usize::MAX);
        Self {
            disk,
            tables,
            has_restored_signal: Arc::new(AtomicBool::new(true)),
        }
    }

    /// Reads the logs from a copy, so that the directory does not change.
    pub(crate) fn logs(&self, time: &Time) -> anyhow::Result<Logs> {
        let storage = self.declared_copy().open(time, 1)?;
        let mut logs = BTreeMap::new();
        for group in storage.groups() {
            logs.insert(group, Log::read(&storage.group(group)?)?);
        }
        Ok(Logs(logs))
    }
}

impl Logs {
    /// Describes the first change since `before`. A node may purge the entries that it has applied.
    pub(crate) fn change_since(&self, before: &Self) -> Option<String> {
        if !self.0.keys().eq(before.0.keys()) {
            let (before, now) = (before.0.keys(), self.0.keys());
            return Some(format!("it had the groups {before:?}, and has {now:?}"));
        }
        let mut logs = self.0.iter().zip(before.0.values());
        logs.find_map(|((group, now), before)| {
            if now.last != before.last {
                let (before, now) = (before.last, now.last);
                return Some(format!(
                    "the log of group {group} ended at {before:?}, and ends at {now:?}"
                ));
            }
            let mut entries = now.entries.iter();
            let (index, _) = entries.find(|(index, entry)| {
                before.entries.get(index).is_some_and(|old| old != *entry)
            })?;
            Some(format!("entry {index} of group {group} was replaced"))
        })
    }
}

impl Log {
    fn read(log: &GroupLog) -> Result<Self, StorageError> {
        let bounds = log.bounds();
        let after = |id: Option<LogId>| id.map_or(LogIndex::new(0), |id| id.index.next());
        let (mut next, end) = (after(bounds.last_purged), after(bounds.last));
        let mut entries = BTreeMap::new();
        while next < end {
            let read = log.read(next..end, READ_BYTES)?;
            next = read.last().map_or(next, |entry| entry.id.index).next();
            entries.extend(read.into_iter().map(|entry| (entry.id.index, entry)));
        }
        Ok(Self {
            last: bounds.last,
            entries,
        })
    }
}

/// Uses small files and segments, so that little data fills many of them. Frequent erasures rewrite them.
fn storage_config() -> StorageConfig {
    let mut config = StorageConfig::new("/data");
    config.journal_file_bytes = 64 << 10;
    config.journal_bytes_max = 256 << 10;
    config.journal_bytes_kept = 0;
    config.tail_cache_bytes = 32 << 10;
    config.segment_bytes_target = 32 << 10;
    config.segment_bytes_min = 4 << 10;
    config.erase_within = Duration::from_secs(10);
    config.disk_reserve_bytes = 0;
    config
}
