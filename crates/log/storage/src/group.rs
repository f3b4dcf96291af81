//! The log and the state rows of one Raft group, as used by the crate `raft`.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use flotilla_types::{LogId, LogIndex, RaftGroupId, Term};

use crate::engine::Engine;
use crate::entry::{Completion, LogBounds, LogEntry};
use crate::error::StorageError;
use crate::lend::{self, LentEntry};
use crate::life::Life;
use crate::rows::RowWork;
use crate::sealed::SealedLog;
use crate::sealer_queue::SealerTask;
use crate::tables::{Change, KeyValue, RowFamily, keys};
use crate::{holes, read};

/// A handle to one group that is cheap to clone. All handles of a group see the same log.
#[derive(Clone)]
pub struct GroupLog {
    engine: Arc<Engine>,
    sealed: Arc<SealedLog>,
    /// The life of the log when this handle was made.
    life: Life,
}

/// A change of one or more state rows. Keys belong to the group and are not visible to other groups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Row {
    Put {
        key: Vec<u8>,
        value: Bytes,
    },
    Delete {
        key: Vec<u8>,
    },
    /// Deletes the keys from `start` (inclusive) to `end` (exclusive).
    DeleteRange {
        start: Vec<u8>,
        end: Vec<u8>,
    },
}

impl GroupLog {
    pub(crate) fn new(engine: Arc<Engine>, sealed: Arc<SealedLog>) -> Self {
        let life = sealed.life();
        Self {
            engine,
            sealed,
            life,
        }
    }

    pub fn id(&self) -> RaftGroupId {
        self.sealed.group
    }

    /// Appends entries that continue the log. They can be read immediately and are durable when `done` is called.
    /// Never waits for the disk. The first entry of a log has the index 0 or 1.
    pub fn append(&self, entries: Vec<LogEntry>, done: Completion) {
        if let Some(done) = self.unless_removed(done) {
            self.engine.journal.append(self.id(), entries, done);
        }
    }

    /// Like [`Self::append`], but the write may not begin before [`Storage::start_write`](crate::Storage::start_write) is
    /// called. Appends of several groups can so share one sync.
    pub fn append_deferred(&self, entries: Vec<LogEntry>, done: Completion) {
        if let Some(done) = self.unless_removed(done) {
            self.engine
                .journal
                .append_deferred(self.id(), entries, done);
        }
    }

    /// Stores the vote and replaces the previous one. Storage does not interpret it.
    pub fn save_vote(&self, vote: Bytes, done: Completion) {
        if let Some(done) = self.unless_removed(done) {
            self.engine.journal.save_vote(self.id(), vote, done);
        }
    }

    /// The last submitted vote, even if it is not durable yet.
    pub fn vote(&self) -> Option<Bytes> {
        self.engine.journal.vote(self.id())
    }

    /// Removes the entries from `first_removed` on. They must not be committed.
    pub fn truncate_from(&self, first_removed: LogIndex, done: Completion) {
        if let Some(done) = self.unless_removed(done) {
            self.engine
                .journal
                .truncate_from(self.id(), first_removed, done);
        }
    }

    /// Deletes all entries up to `last_purged`. It may be greater than the end of the log: then the log is empty
    /// and continues after it. Files are deleted in the background, when the purge is durable.
    pub fn purge_to(&self, last_purged: LogId, done: Completion) {
        let Some(done) = self.unless_removed(done) else {
            return;
        };
        let (sealed, sealer_queue) = (
            Arc::clone(&self.sealed),
            Arc::clone(&self.engine.sealer_queue),
        );
        let unsent = self.sealed.in_life(|life| {
            let then = move |synced: Result<(), StorageError>| {
                if synced.is_ok() {
                    sealed.set_purged(life, last_purged);
                    sealer_queue.ask(SealerTask::DropPurged, sealed.group);
                }
                done(synced);
            };
            let journal = &self.engine.journal;
            journal.purge_to(self.id(), last_purged, Box::new(then))
        });
        // The completion may take the lock that was held above.
        drop(unsent);
    }

    pub fn bounds(&self) -> LogBounds {
        self.engine.journal.bounds(self.id())
    }

    /// The consecutive entries that cannot be read, around one that a read has found damaged. May wait for the disk.
    pub fn damaged_around(&self, index: LogIndex) -> Result<Range<LogIndex>, StorageError> {
        holes::damaged_around(&self.engine, &self.sealed, index)
    }

    /// The last entry that is known to be damaged. When all of them are purged, this call ends the damage of the group.
    pub fn last_damaged(&self) -> Option<LogIndex> {
        self.engine.damage.last_from(self.id(), self.sealed.start())
    }

    /// Entries that are known to be damaged, with one of each range that [`Self::damaged_around`] has recently found. Some may be purged.
    pub fn damaged_places(&self) -> Vec<LogIndex> {
        self.engine.damage.places(self.id())
    }

    /// The term of an entry that exists, or of the last purged one.
    pub fn term_at(&self, index: LogIndex) -> Result<Option<Term>, StorageError> {
        read::term_at(&self.engine, &self.sealed, index)
    }

    /// Reads entries from the start of `range`, as many as fit into `bytes_max`, but at least one. Returns none if
    /// the first entry of the range is purged or not written yet, and an error if an entry that should exist is
    /// missing or damaged. May wait for the disk.
    pub fn read(
        &self,
        range: Range<LogIndex>,
        bytes_max: usize,
    ) -> Result<Vec<LogEntry>, StorageError> {
        read::read(
            &self.engine,
            &self.sealed,
            range,
            read::Amount::AtMost(bytes_max),
        )
    }

    /// Like [`Self::read`], but up to and including the entry that reaches `bytes`. This is cheaper for a reader that continues.
    /// The entries must be committed, because readers share them.
    pub fn read_at_least(
        &self,
        range: Range<LogIndex>,
        bytes: usize,
    ) -> Result<Vec<LogEntry>, StorageError> {
        read::read(
            &self.engine,
            &self.sealed,
            range,
            read::Amount::AtLeast(bytes),
        )
    }

    /// Like [`Self::read_at_least`], but large payloads stay in their files. The caller must verify them.
    pub fn lend(
        &self,
        range: Range<LogIndex>,
        bytes: usize,
    ) -> Result<Vec<LentEntry>, StorageError> {
        lend::lend(&self.engine, &self.sealed, range, bytes)
    }

    /// Like [`Self::read`], but from memory only. Returns `None` if the first entry is not in memory.
    pub fn read_cached(&self, range: Range<LogIndex>, bytes_max: usize) -> Option<Vec<LogEntry>> {
        self.engine.journal.read_cached(self.id(), range, bytes_max)
    }

    /// Like [`Self::read_cached`], but a small read may also use the page cache of the journal. It never waits for the disk.
    pub fn read_quickly(&self, range: Range<LogIndex>, bytes_max: usize) -> Option<Vec<LogEntry>> {
        let cached = self.read_cached(range.clone(), bytes_max);
        cached.or_else(|| {
            self.engine
                .journal
                .read_quickly(self.id(), &range, bytes_max)
        })
    }

    /// Writes the state rows of one call atomically. They are written to their table only when the log is durable
    /// up to `after`, an entry that was already appended. In fact they wait for everything that was submitted
    /// before this call. If `done` is given, the rows are durable when it is called. Otherwise they become durable
    /// with any later durable change.
    pub fn write_rows(&self, after: Option<LogIndex>, rows: Vec<Row>, done: Option<Completion>) {
        if let Err(error) = self.check_rows(after) {
            if let Some(done) = done {
                done(Err(error));
            }
            return;
        }
        let changes = rows.into_iter().map(|row| self.change(row)).collect();
        self.engine.write_rows_after_sync(RowWork { changes, done });
    }

    /// The value of a row that was written to its table.
    pub fn row(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StorageError> {
        Ok(self
            .engine
            .tables
            .row(RowFamily::Rows, &keys::row(self.id(), key))?)
    }

    /// The row with the greatest key that is at most `key` and at least `floor`.
    pub fn last_row_at_or_before(
        &self,
        key: &[u8],
        floor: &[u8],
    ) -> Result<Option<KeyValue>, StorageError> {
        let (key, floor) = (keys::row(self.id(), key), keys::row(self.id(), floor));
        if floor > key {
            return Ok(None);
        }
        let found = self
            .engine
            .tables
            .last_row_at_or_before(RowFamily::Rows, &key, &floor)?;
        Ok(found.map(|(key, value)| with_user_key(&key, value)))
    }

    /// The first `count_max` rows of a range of keys, in order.
    pub fn rows(
        &self,
        range: Range<Vec<u8>>,
        count_max: usize,
    ) -> Result<Vec<KeyValue>, StorageError> {
        let range = keys::row(self.id(), &range.start)..keys::row(self.id(), &range.end);
        let rows = self.engine.tables.rows(RowFamily::Rows, range, count_max)?;
        Ok(rows
            .into_iter()
            .map(|(key, value)| with_user_key(&key, value))
            .collect())
    }

    /// Allows the entries up to `applied`, which are committed and applied, to leave the journal. Boundaries are
    /// indexes at the end of a checkpoint interval: no segment contains entries of two intervals. Each boundary
    /// must be reported no later than when it is applied. After a start, all boundaries above the purge point must
    /// be reported again. A handle from before a reset allows nothing.
    pub fn allow_sealing(&self, applied: LogIndex, new_boundaries: &[LogIndex]) {
        self.sealed.allow(self.life, applied, new_boundaries);
        let config = &self.engine.config;
        let journal_bytes = self.engine.journal.group_bytes(self.id());
        let worthwhile = if self.sealed.has_complete_interval() {
            config.segment_bytes_min
        } else {
            config.segment_bytes_target
        };
        if journal_bytes >= worthwhile {
            self.engine.sealer_queue.ask(SealerTask::Seal, self.id());
        }
    }

    /// Estimated size of the entries of this group, in the journal and in segments.
    pub fn log_bytes(&self) -> u64 {
        self.engine.journal.group_bytes(self.id()) + self.sealed.bytes()
    }

    /// Estimated size of those entries of `range` that are not purged. It reads nothing from the disk.
    pub fn bytes_in(&self, range: Range<LogIndex>) -> u64 {
        let unsealed = self
            .sealed
            .last_sealed()
            .map_or(range.start, |last| last.next().max(range.start));
        let before = |end| self.engine.journal.bytes_before(self.id(), end);
        let in_journal = before(range.end).saturating_sub(before(unsealed));
        in_journal + self.sealed.bytes_in(range.start..unsealed.min(range.end))
    }

    #[cfg(test)]
    pub(crate) fn life(&self) -> crate::life::Life {
        self.sealed.life()
    }

    /// The journal eventually forgets a removed group. Changes through old handles are therefore refused here. The
    /// completion still runs in order, like that of every other change.
    fn unless_removed(&self, done: Completion) -> Option<Completion> {
        if !self.sealed.is_removed() {
            return Some(done);
        }
        let removed = StorageError::Removed(self.id());
        self.engine
            .journal
            .after_sync(Box::new(move |_| done(Err(removed))));
        None
    }

    fn check_rows(&self, after: Option<LogIndex>) -> Result<(), StorageError> {
        let group = self.id();
        if self.sealed.is_removed() {
            return Err(StorageError::Removed(group));
        }
        let last = self.bounds().last.map(|last| last.index);
        match after {
            Some(index) if Some(index) > last => Err(StorageError::MissingEntry { group, index }),
            _ => Ok(()),
        }
    }

    fn change(&self, row: Row) -> Change {
        let stored = |key: &[u8]| keys::row(self.id(), key);
        match row {
            Row::Put { key, value } => Change::Put(RowFamily::Rows, stored(&key), Vec::from(value)),
            Row::Delete { key } => Change::Delete(RowFamily::Rows, stored(&key)),
            Row::DeleteRange { start, end } => {
                Change::DeleteRange(RowFamily::Rows, stored(&start)..stored(&end))
            }
        }
    }
}

fn with_user_key(key: &[u8], value: Vec<u8>) -> KeyValue {
    let user_key = keys::user_key_of_row(key).map(<[u8]>::to_vec);
    (
        user_key.expect("row keys begin with their group, which bounded the search"),
        value,
    )
}
