//! The handle to the journal.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use flotilla_types::{LogId, LogIndex, RaftGroupId, Term};

use super::chain::{Chain, FILE_BYTES_MIN};
use super::format::page_up;
use super::group::{Group, GroupIndex, Latest};
use super::mutation::{Change, Mutation, Unsent, entry_bytes};
use super::queue::{QueueSender, queue};
use super::recovery::recover;
use super::shared::{FailureCallback, Shared};
use super::spares::Spares;
use super::{JournalConfig, Recovered, RecoveredGroup, Writer, read};
use crate::clock::MonotonicClock;
use crate::disk::Disk;
use crate::entry::{Completion, LogBounds, LogEntry};
use crate::error::{FileError, OpenError, StorageError};
use crate::life::Life;

/// Maximum size of one change.
const MUTATION_BYTES_MAX: u64 = 1 << 30;

/// A handle that is cheap to clone. All clones use the same journal. The writer ends when the last clone is
/// dropped, or earlier with [`Journal::shut_down`].
///
/// Changes never wait for the disk. They take effect in memory immediately, and their completion runs on the thread
/// of the writer. A change that is refused, for example because of a gap in the log or a removed group, also
/// reports this through its completion, in order.
#[derive(Clone, Debug)]
pub(crate) struct Journal {
    pub(super) shared: Arc<Shared>,
    queue: QueueSender,
}

/// When a sleeping writer starts to write a change.
#[derive(Clone, Copy, Debug)]
enum Start {
    Now,
    /// With the next change, or at [`Journal::start_write`].
    Deferred,
}

impl Journal {
    /// Reads the stored data, cuts off an incomplete last write, and durably records the end of the journal.
    pub(crate) fn open(
        config: JournalConfig,
        disk: Arc<dyn Disk>,
        clock: Arc<dyn MonotonicClock>,
    ) -> Result<(Self, Writer, Recovered), OpenError> {
        let config = JournalConfig {
            file_bytes: page_up(config.file_bytes.max(FILE_BYTES_MIN)),
            ..config
        };
        let directory = &config.directory;
        let listed = disk.create_dir_all(directory).and_then(|()| {
            directory
                .parent()
                .map_or(Ok(()), |parent| disk.sync_dir(parent))?;
            disk.list(directory)
        });
        let names = listed.map_err(|error| FileError::new("list", directory, error))?;
        let spares = Spares::open(&config, Arc::clone(&disk), &names)?;
        let chain = recover(&config, &*disk, &names, &spares)?;
        let groups = chain.replay.finish(&chain.files)?;
        let recovered = describe(&groups);
        let groups = groups
            .into_iter()
            .map(|(id, index)| (id, Arc::new(Group::new(id, index))))
            .collect();
        let shared = Shared::new(config, disk, clock, spares, groups, chain.files);
        let shared = Arc::new(shared);
        let (queue, mutations) = queue();
        let is_fresh = chain.end.current.is_none();
        let end = Chain::new(Arc::clone(&shared), chain.end);
        let mut writer = Writer::new(Arc::clone(&shared), mutations, end);
        if !is_fresh {
            writer.seal_recovery()?;
        }
        Ok((Self { shared, queue }, writer, recovered))
    }

    /// Adds entries that continue the log or replace its end.
    pub(crate) fn append(&self, group: RaftGroupId, entries: Vec<LogEntry>, done: Completion) {
        self.append_with(group, entries, done, Start::Now);
    }

    /// Like [`Journal::append`], but does not wake the writer.
    pub(crate) fn append_deferred(
        &self,
        group: RaftGroupId,
        entries: Vec<LogEntry>,
        done: Completion,
    ) {
        self.append_with(group, entries, done, Start::Deferred);
    }

    pub(crate) fn start_write(&self) {
        self.queue.wake();
    }

    pub(crate) fn set_sync_interval(&self, interval: Duration) {
        *self.shared.sync_interval.lock() = interval;
    }

    fn append_with(
        &self,
        group: RaftGroupId,
        entries: Vec<LogEntry>,
        done: Completion,
        start: Start,
    ) {
        let unsent = self.mutate_with(group, done, start, |group, index| {
            check_append(group.id, index, &entries)?;
            if entries.is_empty() {
                return Ok(Change::Barrier);
            }
            let replaces = index.append(&entries);
            index.drops_in_flight += u32::from(replaces);
            Ok(Change::Append {
                group: Arc::clone(group),
                life: index.life(),
                entries,
                replaces,
            })
        });
        drop(unsent);
    }

    pub(crate) fn save_vote(&self, group: RaftGroupId, vote: Bytes, done: Completion) {
        let unsent = self.mutate(group, done, |group, index| {
            index.vote = Some(Latest {
                value: vote.clone(),
                file: None,
            });
            index.drops_in_flight += 1;
            Ok(Change::Vote {
                group: Arc::clone(group),
                vote,
            })
        });
        drop(unsent);
    }

    /// Removes the entries from `first_removed` on.
    pub(crate) fn truncate_from(
        &self,
        group: RaftGroupId,
        first_removed: LogIndex,
        done: Completion,
    ) {
        let unsent = self.mutate(group, done, |group, index| {
            if let Some(floor) = index.floor().filter(|floor| first_removed <= floor.index) {
                return Err(StorageError::NotContiguous {
                    group: group.id,
                    expected: floor.index.next(),
                    found: first_removed,
                });
            }
            if !index.truncate_from(first_removed) {
                return Ok(Change::Barrier);
            }
            index.drops_in_flight += 1;
            Ok(Change::Truncate {
                group: Arc::clone(group),
                first_removed,
            })
        });
        drop(unsent);
    }

    /// Permanently deletes all entries up to `last_purged`. It may be greater than the end of the log: then the log
    /// is empty and continues after it.
    pub(crate) fn purge_to(
        &self,
        group: RaftGroupId,
        last_purged: LogId,
        done: Completion,
    ) -> Unsent {
        self.mutate(group, done, |group, index| {
            let purged = index.purged.as_ref().map(|purged| purged.value.index);
            if purged.is_some_and(|purged| purged >= last_purged.index) {
                return Ok(Change::Barrier);
            }
            index.drop_to(last_purged.index);
            index.purged = Some(Latest {
                value: last_purged,
                file: None,
            });
            index.drops_in_flight += 1;
            Ok(Change::Purge {
                group: Arc::clone(group),
                last_purged,
            })
        })
    }

    /// Makes the log of a group empty, as if it had never had an entry, and starts `life`, which must be newer than
    /// all earlier lives. The vote remains.
    pub(crate) fn reset_group(&self, group: RaftGroupId, life: Life, done: Completion) -> Unsent {
        self.mutate(group, done, |group, index| {
            index.reset(life);
            index.drops_in_flight += 1;
            Ok(Change::Reset {
                group: Arc::clone(group),
                life,
            })
        })
    }

    /// Removes a group with all its data. The journal remembers the removal until [`Journal::forget_removed`].
    pub(crate) fn remove_group(&self, group: RaftGroupId, done: Completion) {
        let unsent = self.mutate(group, done, |group, index| {
            index.remove();
            index.drops_in_flight += 1;
            Ok(Change::Remove {
                group: Arc::clone(group),
            })
        });
        drop(unsent);
    }

    /// Called when the removal of the group is durable in the tables. The journal no longer needs to remember it.
    pub(crate) fn forget_removed(&self, group: RaftGroupId) {
        let mut groups = self.shared.groups.write();
        let is_settled = groups.get(&group).is_some_and(|group| {
            let index = group.index.lock();
            index.is_removed() && index.drops_in_flight == 0
        });
        if is_settled {
            groups.remove(&group);
        }
    }

    /// Runs `done` once everything submitted so far is durable.
    pub(crate) fn after_sync(&self, done: Completion) {
        self.submit(Change::Barrier, done);
    }

    /// Reads consecutive entries from the start of the range, as far as they are in the journal: at most
    /// `bytes_max` payload bytes, but at least one entry if the first one exists. May wait for the disk.
    pub(crate) fn read(
        &self,
        group: RaftGroupId,
        range: Range<LogIndex>,
        bytes_max: usize,
    ) -> Result<Vec<LogEntry>, StorageError> {
        match self.shared.group(group) {
            Some(group) => read::read(&self.shared, &group, range, bytes_max),
            None => Ok(Vec::new()),
        }
    }

    /// Like [`Journal::read`], but from memory only. Returns `None` if the first entry is not in memory.
    pub(crate) fn read_cached(
        &self,
        group: RaftGroupId,
        range: Range<LogIndex>,
        bytes_max: usize,
    ) -> Option<Vec<LogEntry>> {
        let group = self.shared.group(group)?;
        read::read_cached(&group, &range, bytes_max)
    }

    /// The term of an entry in the journal, or of the last purged or the last sealed one.
    pub(crate) fn term_at(&self, group: RaftGroupId, index: LogIndex) -> Option<Term> {
        self.look(group, |found| found.term_at(index))
    }

    /// First and last entry in the journal, both inclusive. They may not be durable yet.
    pub(crate) fn group_range(&self, group: RaftGroupId) -> Option<(LogId, LogId)> {
        self.look(group, GroupIndex::range)
    }

    /// The last saved vote. It may not be durable yet.
    pub(crate) fn vote(&self, group: RaftGroupId) -> Option<Bytes> {
        self.look(group, |index| {
            index.vote.as_ref().map(|vote| vote.value.clone())
        })
    }

    pub(crate) fn last_purged(&self, group: RaftGroupId) -> Option<LogId> {
        self.look(group, |index| {
            index.purged.as_ref().map(|purged| purged.value)
        })
    }

    #[cfg(test)]
    pub(crate) fn life(&self, group: RaftGroupId) -> Life {
        self.look(group, |index| Some(index.life()))
            .unwrap_or_default()
    }

    /// The last entry that was released with [`Journal::release_sealed`].
    #[cfg(test)]
    pub(crate) fn last_sealed(&self, group: RaftGroupId) -> Option<LogId> {
        self.look(group, |index| index.sealed)
    }

    /// The ends of the log, in segments or in the journal.
    pub(crate) fn bounds(&self, group: RaftGroupId) -> LogBounds {
        let bounds = self.look(group, |index| {
            let last = index.range().map(|(_, last)| last);
            let last_purged = index.purged.as_ref().map(|purged| purged.value);
            Some(LogBounds {
                last_purged,
                last: last.max(index.sealed).max(last_purged),
            })
        });
        bounds.unwrap_or_default()
    }

    #[cfg(test)]
    pub(crate) fn is_removed(&self, group: RaftGroupId) -> bool {
        self.look(group, |index| index.is_removed().then_some(()))
            .is_some()
    }

    /// Payload bytes of the group's entries in the journal.
    pub(crate) fn group_bytes(&self, group: RaftGroupId) -> u64 {
        self.look(group, |index| Some(index.payload_bytes()))
            .unwrap_or(0)
    }

    /// Payload bytes of the group's entries in the journal below `end`. Fast if `end` is near the end of the log.
    pub(crate) fn bytes_before(&self, group: RaftGroupId, end: LogIndex) -> u64 {
        self.look(group, |index| Some(index.payload_bytes_before(end)))
            .unwrap_or(0)
    }

    /// All groups in the journal, without removed ones.
    pub(crate) fn groups(&self) -> Vec<RaftGroupId> {
        let groups = self.shared.groups.read();
        let present = groups
            .values()
            .filter(|group| !group.index.lock().is_removed());
        present.map(|group| group.id).collect()
    }

    /// Releases the entries up to `last_sealed`, because they are durable in segments. Reads no longer find them in
    /// the journal. `life` is the life to which they belong.
    pub(crate) fn release_sealed(&self, group: RaftGroupId, life: Life, last_sealed: LogIndex) {
        if let Some(group) = self.shared.group(group) {
            let mut index = group.index.lock();
            if index.life() == life {
                index.seal_to(last_sealed);
            }
        }
    }

    /// Memory used by the index of all entries.
    pub(crate) fn index_bytes(&self) -> u64 {
        let groups = self.shared.groups.read();
        groups
            .values()
            .map(|group| group.index.lock().memory_bytes())
            .sum()
    }

    /// How long the oldest unfinished write has been waiting. Zero if there is none.
    pub(crate) fn stalled_for(&self) -> Duration {
        self.shared.stalled_for()
    }

    pub(crate) fn write_delay(&self) -> Duration {
        self.shared.write_delay()
    }

    /// The total duration of the last writes if each of them was slow, otherwise zero.
    pub(crate) fn slow_for(&self) -> Duration {
        self.shared.slow_for()
    }

    /// Registers a callback for a failure of the journal. It is called once, immediately if the journal has already
    /// failed. It runs where the failure is detected and must not block.
    pub(crate) fn on_failure(&self, callback: FailureCallback) {
        self.shared.failure.subscribe(callback);
    }

    /// Makes all queued changes durable, writes the watermark and ends the writer. Later changes fail with
    /// [`StorageError::Closed`].
    pub(crate) fn shut_down(&self, done: Completion) {
        self.shared.is_closing.store(true, Ordering::Relaxed);
        self.submit(Change::ShutDown, done);
    }

    fn mutate(
        &self,
        group: RaftGroupId,
        done: Completion,
        change: impl FnOnce(&Arc<Group>, &mut GroupIndex) -> Result<Change, StorageError>,
    ) -> Unsent {
        self.mutate_with(group, done, Start::Now, change)
    }

    /// Changes the index of the group and queues the change, both under the lock of the group.
    fn mutate_with(
        &self,
        group: RaftGroupId,
        done: Completion,
        start: Start,
        change: impl FnOnce(&Arc<Group>, &mut GroupIndex) -> Result<Change, StorageError>,
    ) -> Unsent {
        let group = self.shared.group_or_new(group);
        let mut index = group.index.lock();
        let change = if index.is_removed() {
            Err(StorageError::Removed(group.id))
        } else {
            change(&group, &mut index)
        };
        // If it is dropped, its completion runs, so this must not happen under the lock.
        self.send(change.unwrap_or_else(Change::Refused), done, start)
    }

    pub(super) fn submit(&self, change: Change, done: Completion) {
        drop(self.send(change, done, Start::Now));
    }

    /// Queues a change, or returns it if the writer has ended.
    fn send(&self, change: Change, done: Completion, start: Start) -> Unsent {
        self.shared.start_waiting();
        let mutation = Mutation::new(change, done);
        let unsent = match start {
            Start::Now => self.queue.send(mutation),
            Start::Deferred => self.queue.push(mutation),
        };
        if unsent.is_some() {
            self.shared.stop_waiting(false);
        }
        Unsent(unsent)
    }

    fn look<T>(
        &self,
        group: RaftGroupId,
        look: impl FnOnce(&GroupIndex) -> Option<T>,
    ) -> Option<T> {
        let group = self.shared.group(group)?;
        let index = group.index.lock();
        look(&index)
    }
}

fn check_append(
    group: RaftGroupId,
    index: &GroupIndex,
    entries: &[LogEntry],
) -> Result<(), StorageError> {
    let bytes = entries.iter().map(entry_bytes).sum();
    if bytes > MUTATION_BYTES_MAX {
        return Err(StorageError::TooLarge {
            group,
            bytes,
            bytes_max: MUTATION_BYTES_MAX,
        });
    }
    let Some(first) = entries.first().map(|entry| entry.id.index) else {
        return Ok(());
    };
    let hole = |expected, found| StorageError::NotContiguous {
        group,
        expected,
        found,
    };
    if let Some(next) = index.next_index().filter(|next| first > *next) {
        return Err(hole(next, first));
    }
    if let Some(floor) = index.floor().filter(|floor| first <= floor.index) {
        return Err(hole(floor.index.next(), first));
    }
    for pair in entries.windows(2) {
        if pair[0].id.index.next() != pair[1].id.index {
            return Err(hole(pair[0].id.index.next(), pair[1].id.index));
        }
    }
    Ok(())
}

fn describe(groups: &BTreeMap<RaftGroupId, GroupIndex>) -> Recovered {
    let groups = groups.iter().map(|(id, index)| {
        let group = RecoveredGroup {
            vote: index.vote.as_ref().map(|vote| vote.value.clone()),
            last_purged: index.purged.as_ref().map(|purged| purged.value),
            sealed: index.sealed,
            range: index.range(),
            removed: index.is_removed(),
            life: index.life(),
        };
        (*id, group)
    });
    Recovered {
        groups: groups.collect(),
    }
}
