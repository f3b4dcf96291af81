//! The state machine of a partition, and the part of its state that readers and the appender use.
//!
//! A snapshot of a partition is never its latest state. It is the *checkpoint* at the purge point. A follower that
//! installs it continues from there by ordinary replication, and therefore receives every record that is still
//! retained. With a snapshot of the latest state, it would skip these records without an error.

use std::collections::VecDeque;
use std::io;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use flotilla_state::partition::{PartitionCommand, PartitionState, TableRow};
use flotilla_storage::{Completion, GroupLog, Row};
use flotilla_types::{Defect, LogIndex, Offset, Term, Timestamp, invariant};
use parking_lot::{Mutex, RwLock, RwLockReadGuard};
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use super::aborts::Aborts;
use super::applied::{Inner, Unsaved};
use super::deleted_prefix::DeletedPrefix;
use super::opening::{
    checkpoint_of_purged, finish_installation, load_rejected, load_rewritten, load_state,
    require_log,
};
use super::save_budget::SaveBudget;
use super::table_memory::{MemoryCharge, TableMemory};
use super::{read_row, stored_membership};
use crate::archive::{Archive, Copies};
use crate::blocking::blocking;
use crate::codec::encode_log_id;
use crate::limits::VOTERS_MIN;
use crate::log_store::{completion, wait};
use crate::rows::{
    APPLIED, INSTALLED, Image, IndexRow, aborted_keys_through, all_offset_index_keys,
    all_rejected_keys, all_table_keys, checkpoint_key, checkpoint_keys_below, encode_aborted,
    offset_index_key, rejected_key, rewritten_key, rewritten_keys_before, table_key,
};
use crate::type_config::{Payload, RaftLogId, Reply, StoredMembership};

/// The state that readers see. All of it is committed and applied on this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Published {
    pub(crate) log_start: Offset,
    /// Records from `log_start` up to here are only in the archive.
    pub(crate) local_start: Offset,
    /// One past the last readable record.
    pub(crate) high_watermark: Offset,
    pub(crate) stable_offset: Offset,
    pub(crate) applied: Option<LogIndex>,
    pub(crate) applied_term: Option<Term>,
    /// The entry up to which retention allows the log to be purged.
    pub(crate) purge_point: Option<LogIndex>,
    /// See [`PartitionCell::lacks_records`].
    pub(super) lacks_records: bool,
    /// The replica has not reached the command that has removed the records before its log.
    pub(crate) begins_late: bool,
}

pub(crate) struct PartitionCell {
    log: GroupLog,
    inner: RwLock<Inner>,
    /// The same as in `inner`, for readers that do not take its lock.
    aborts: Aborts,
    /// The last result of the search for the oldest retained batch. The next search starts there.
    oldest_kept: Mutex<Option<(SearchScope, OldestKept)>>,
    /// Held while the checkpoint is replaced. A task builds checkpoints, and the leader may send one at the same
    /// time. Neither operation may delete data that the other one needs.
    replacing: tokio::sync::Mutex<()>,
    /// Serialises saves: rows of an older state must never be written after those of a newer one.
    saving: Mutex<Saving>,
    published: watch::Sender<Published>,
    watched: Notify,
    pub(crate) archive: Option<Arc<dyn Archive>>,
    pub(crate) copies: Option<Arc<dyn Copies>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Saving {
    Allowed,
    /// The rows already belong to a checkpoint that is being installed.
    Suspended,
    /// The replica is closed. Its rows may already belong to a later generation of the group.
    Ended,
}

/// The first batch of a log that was appended at a certain time or later.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct OldestKept {
    /// The requested time.
    pub(crate) bound: Timestamp,
    pub(crate) offset: Offset,
    /// The batch is at this index or after it.
    pub(crate) index: LogIndex,
    /// `None` if there is no such batch yet.
    pub(crate) appended_at: Option<Timestamp>,
}

/// The records on the disk when a search began. A run of the compaction can bring earlier ones back from the archive.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SearchScope {
    pub(crate) start: Offset,
    run: Option<u64>,
}

impl SearchScope {
    /// Whether the result of the search still holds.
    pub(crate) fn covers(self, later: Self) -> bool {
        self.run == later.run && self.start <= later.start
    }
}

/// Where the records at an offset are that a finished run has left.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Place {
    pub(crate) run: u64,
    /// The entry with these records. `None` if none are left.
    pub(crate) index: Option<LogIndex>,
    /// The offset after the records of this entry.
    pub(crate) end: Offset,
}

/// Where the search for an offset starts: at this index or after it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum IndexBound {
    /// Known from memory.
    At(LogIndex),
    /// The row at or before the offset must be read from storage.
    Stored,
}

impl PartitionCell {
    /// Reads the saved state. Returns an error if the state is ahead of the log, because then acknowledged entries
    /// are missing.
    pub(crate) async fn open(log: GroupLog) -> io::Result<Self> {
        let saved = read_row(&log, APPLIED.to_vec()).await?;
        let image = match saved {
            Some(bytes) => Image::decode(bytes).map_err(io::Error::other)?,
            None => initial_image(),
        };
        finish_installation(&log).await?;
        require_log(&log, &image)?;
        let restored = blocking(move || Self::restore(log, image));
        restored.await.map_err(io::Error::other)?
    }

    fn restore(log: GroupLog, image: Image) -> io::Result<Self> {
        let state = load_state(&log, &image)?;
        let boundaries: Vec<_> = state
            .checkpoints()
            .map(|checkpoint| checkpoint.index)
            .collect();
        if let Some(applied) = image.applied {
            log.allow_sealing(LogIndex::new(applied.index), &boundaries);
        }
        let purged = log.bounds().last_purged.map(|id| id.index);
        let checkpoint = purged.map(|purged| checkpoint_of_purged(&log, purged, &state));
        let (snapshot, available_from) = checkpoint.transpose()?.unzip();
        let aborts = Aborts::new(state.next_offset());
        let inner = Inner {
            aborts: aborts.clone(),
            rejected: load_rejected(&log)?,
            rewritten: load_rewritten(&log)?,
            applied: image.applied,
            membership: image.membership,
            state,
            tail: VecDeque::new(),
            unsaved: Unsaved::default(),
            save_budget: SaveBudget::after_image(image.state.len()),
            snapshot,
            deleted_through: snapshot,
            examined_start: Offset::ZERO,
            memory: None,
            available_from: available_from.unwrap_or(Offset::ZERO),
        };
        let (published, _) = watch::channel(inner.published());
        Ok(Self {
            log,
            inner: RwLock::new(inner),
            aborts,
            oldest_kept: Mutex::new(None),
            replacing: tokio::sync::Mutex::default(),
            saving: Mutex::new(Saving::Allowed),
            published,
            watched: Notify::new(),
            archive: None,
            copies: None,
        })
    }

    pub(crate) fn charge_to(&mut self, memory: Arc<TableMemory>) {
        let inner = self.inner.get_mut();
        inner.memory = Some(MemoryCharge::new(memory, &inner.state));
    }

    /// For a removed replica, to which idle connections may still have handles.
    pub(crate) fn release_memory(&self) {
        self.inner.write().memory = None;
    }

    /// A follower that is watched learns of each commit at once.
    pub(crate) fn watch(&self) -> watch::Receiver<Published> {
        self.watched.notify_one();
        self.published.subscribe()
    }

    pub(crate) fn is_watched(&self) -> bool {
        self.published.receiver_count() > 0
    }

    /// Returns when [`Self::watch`] was called since the last return.
    pub(crate) async fn wait_watched(&self) {
        self.watched.notified().await;
    }

    pub(crate) fn published(&self) -> Published {
        *self.published.borrow()
    }

    /// What readers would see if the applied entries were published now.
    pub(super) fn unpublished(&self) -> Published {
        self.inner.read().published()
    }

    pub(crate) fn applied(&self) -> (Option<RaftLogId>, StoredMembership) {
        let inner = self.inner.read();
        (inner.applied, inner.membership.clone())
    }

    pub(super) fn applied_id(&self) -> Option<RaftLogId> {
        self.inner.read().applied
    }

    pub(super) fn snapshot_index(&self) -> Option<u64> {
        self.inner.read().snapshot.map(LogIndex::get)
    }

    /// Like [`Self::with_state`], with the index of that entry.
    pub(crate) fn with_applied<R>(&self, look: impl FnOnce(&PartitionState, u64) -> R) -> R {
        let inner = self.inner.read();
        look(&inner.state, inner.applied.map_or(0, |id| id.index))
    }

    /// Calls `decide` with the state as of the last applied entry, for decisions of the leader.
    pub(crate) fn with_state<R>(&self, decide: impl FnOnce(&PartitionState) -> R) -> R {
        decide(&RwLockReadGuard::map(self.inner.read(), |inner| {
            &inner.state
        }))
    }

    pub(crate) fn aborts(&self) -> &Aborts {
        &self.aborts
    }

    pub(crate) fn is_rejected(&self, index: LogIndex) -> bool {
        !Defect::ServeRejected.is_planted() && self.inner.read().rejected.contains(&index)
    }

    /// Whether the group cannot continue without this replica, so that damage does not park it.
    pub(crate) fn serves_with_damage(&self) -> bool {
        let inner = self.inner.read();
        let voters: Vec<_> = inner.membership.voter_ids().collect();
        (1..VOTERS_MIN).contains(&voters.len())
    }

    /// The offset from which records are in the entries that have appended them.
    pub(crate) fn appended_start(&self) -> Offset {
        let compacted_end = self.with_compacted(|_, end| end);
        compacted_end.max(self.published().local_start)
    }

    /// The records that the last run of the compaction has left in these entries.
    pub(crate) fn rewritten_by(&self, entries: Range<LogIndex>) -> Option<Range<Offset>> {
        let first_from = |index| {
            self.with_compacted(|rows, end| {
                let row = rows.get(rows.partition_point(|row| row.index < index));
                row.map_or(end, |row| row.base_offset)
            })
        };
        let offsets = first_from(entries.start)..first_from(entries.end);
        (!offsets.is_empty()).then_some(offsets)
    }

    /// Whether compaction has moved older records into entries that this replica has not received yet.
    pub(crate) fn lacks_records(&self) -> bool {
        // The last entry of a run is applied a moment before readers see the new log start offset.
        self.published.borrow().lacks_records || self.inner.read().lacks_records()
    }

    /// Where the record at `offset` is, or the next one that is left, if the log is compacted there.
    pub(crate) fn place_of(&self, offset: Offset) -> Option<Place> {
        let inner = self.inner.read();
        let run = inner.state.compacted()?.run;
        if offset >= run.end_offset {
            return None;
        }
        let rows = inner.rewritten.get(&run.number);
        let rows = rows.map_or(&[][..], Vec::as_slice);
        let after = rows.partition_point(|row| row.base_offset <= offset);
        let next = rows.get(after).map(|next| next.base_offset);
        Some(Place {
            run: run.number,
            index: after.checked_sub(1).map(|at| rows[at].index),
            end: next.unwrap_or(run.end_offset),
        })
    }

    /// In the compacted part of the log, the last entry that begins with a batch that was appended before `oldest`. All
    /// entries before it can be skipped.
    pub(crate) fn compacted_before(&self, oldest: Timestamp) -> Offset {
        self.with_compacted(|rows, _| {
            let after = rows.partition_point(|row| row.appended_at < oldest);
            let last = after.checked_sub(1).map(|at| rows[at].base_offset);
            last.unwrap_or(Offset::ZERO)
        })
    }

    /// The first entry of the compacted part of the log that may have a record with this timestamp or a later one, or the end
    /// of this part.
    pub(crate) fn compacted_older_than(&self, timestamp: Timestamp) -> Offset {
        self.with_compacted(|rows, end| {
            let older = rows.partition_point(|row| row.max_timestamp < timestamp);
            rows.get(older).map_or(end, |row| row.base_offset)
        })
    }

    /// Whether the compacted part of the log contains records that were deleted after its run.
    pub(crate) fn has_deleted_compacted_records(&self) -> bool {
        self.with_state(|state| state.compacted().is_some())
            && self.with_compacted(|rows, end| rows.first().map_or(end, |row| row.base_offset))
                < self.with_state(PartitionState::log_start)
    }

    /// Calls `find` with the rows of the compacted part of the log, and its end.
    fn with_compacted(&self, find: impl FnOnce(&[IndexRow], Offset) -> Offset) -> Offset {
        let inner = self.inner.read();
        let Some(done) = inner.state.compacted() else {
            return Offset::ZERO;
        };
        let rows = inner.rewritten.get(&done.run.number);
        find(rows.map_or(&[][..], Vec::as_slice), done.run.end_offset)
    }

    /// Where to start the search for the batch that contains `offset`.
    pub(crate) fn index_bound(&self, offset: Offset) -> IndexBound {
        let inner = self.inner.read();
        let after = inner.tail.partition_point(|(base, _)| *base <= offset);
        if let Some((_, index)) = after.checked_sub(1).and_then(|at| inner.tail.get(at)) {
            return IndexBound::At(*index);
        }
        let unsaved = &inner.unsaved.index_rows;
        match unsaved.range(..=offset).next_back() {
            Some((_, row)) => IndexBound::At(row.index),
            None => IndexBound::Stored,
        }
    }

    /// The row at or before the offset, if it has not been passed to storage yet.
    pub(crate) fn unsaved_row(&self, offset: Offset) -> Option<IndexRow> {
        let inner = self.inner.read();
        let mut rows = inner.unsaved.index_rows.range(..=offset);
        rows.next_back().map(|(_, row)| *row)
    }

    pub(crate) fn search_scope(&self) -> SearchScope {
        SearchScope {
            start: self.published().local_start,
            run: self.with_state(|state| state.compacted().map(|done| done.run.number)),
        }
    }

    pub(crate) fn oldest_kept(&self, scope: SearchScope) -> Option<OldestKept> {
        let (searched, kept) = (*self.oldest_kept.lock())?;
        searched.covers(scope).then_some(kept)
    }

    pub(crate) fn note_oldest_kept(&self, scope: SearchScope, kept: OldestKept) {
        *self.oldest_kept.lock() = Some((scope, kept));
    }

    pub(super) fn apply(&self, id: RaftLogId, payload: &Payload) -> io::Result<Reply> {
        let mut inner = self.inner.write();
        let expected = inner.applied.map_or(0, |applied| applied.index + 1);
        invariant!(
            3,
            id.index == expected,
            "group {} applies entry {} instead of entry {expected}",
            self.log.id(),
            id.index
        );
        inner.applied = Some(id);
        inner.unsaved.dirty = true;
        if !matches!(payload, Payload::Normal(_)) {
            // After the loss of a majority, the saved entries show whether logs that end in different terms agree.
            inner.save_budget.waive();
        }
        match payload {
            Payload::Blank => Ok(Reply::None),
            Payload::Membership(_) => {
                if let Some(membership) = stored_membership(id, payload) {
                    inner.membership = membership;
                }
                Ok(Reply::None)
            }
            Payload::Normal(command) => {
                let (timestamp, decoded) =
                    PartitionCommand::decode(&command.0).map_err(io::Error::other)?;
                inner.save_budget.add_entry(command.0.len());
                let index = LogIndex::new(id.index);
                Ok(Reply::Partition(
                    inner.apply_command(index, &decoded, timestamp),
                ))
            }
        }
    }

    pub(super) fn publish(&self) {
        let (published, boundaries, save) = {
            let mut inner = self.inner.write();
            inner.update_memory();
            let save = inner.save_budget.allows_save_between_rounds()
                || !inner.unsaved.checkpoints.is_empty();
            let boundaries = std::mem::take(&mut inner.unsaved.boundaries);
            (inner.published(), boundaries, save)
        };
        self.published.send_if_modified(|current| {
            invariant!(
                6,
                current.applied <= published.applied
                    && current.high_watermark <= published.high_watermark,
                "readers of group {} see it go back from {current:?} to {published:?}",
                self.log.id()
            );
            let changed = *current != published;
            *current = published;
            changed
        });
        if let Some(applied) = published.applied {
            self.log.allow_sealing(applied, &boundaries);
        }
        if save {
            self.save();
        }
    }

    /// Called in each round of maintenance. Saves a changed state if its [`SaveBudget`] allows that.
    pub(crate) fn save_if_due(&self) {
        let is_due = {
            let mut inner = self.inner.write();
            inner.unsaved.dirty && inner.save_budget.allows_save_in_round(Instant::now())
        };
        if is_due {
            self.save();
        }
    }

    /// Passes the current state and its new rows to storage, if anything has changed.
    pub(crate) fn save(&self) {
        if self.inner.read().unsaved.dirty {
            self.save_then(None);
        }
    }

    /// From now on nothing is saved, even if other tasks still have a handle to the replica.
    pub(crate) fn close(&self) {
        *self.saving.lock() = Saving::Ended;
        self.release_memory();
    }

    fn save_then(&self, done: Option<Completion>) {
        let saving = self.saving.lock();
        if *saving != Saving::Allowed {
            return;
        }
        let (image, table_rows, unsaved) = {
            let mut inner = self.inner.write();
            let saved = inner.state.save();
            let image = inner.image_with(saved.head);
            inner.save_budget = SaveBudget::after_image(image.state.len());
            (image, saved.rows, std::mem::take(&mut inner.unsaved))
        };
        let after = image.applied.map(|id| LogIndex::new(id.index));
        let mut rows = vec![put(APPLIED.to_vec(), image.encode())];
        rows.extend(table_rows.into_iter().map(table_row));
        let obsolete = unsaved.compacted.map(rewritten_keys_before);
        rows.extend(obsolete.map(delete));
        let rewritten = unsaved.rewritten.iter();
        rows.extend(
            rewritten.map(|(run, row)| put(rewritten_key(*run, row.base_offset), row.value())),
        );
        let index_rows = unsaved.index_rows.values();
        rows.extend(index_rows.map(|row| put(offset_index_key(row.base_offset), row.value())));
        let checkpoints = unsaved.checkpoints.iter();
        rows.extend(checkpoints.map(|(index, image)| put(checkpoint_key(*index), image.encode())));
        let rejected = unsaved.rejected.iter();
        rows.extend(rejected.map(|index| put(rejected_key(*index), Bytes::new())));
        let aborted = unsaved.aborted.iter().map(encode_aborted);
        rows.extend(aborted.map(|(key, value)| put(key, value)));
        let done = done.or_else(|| self.aborts.eviction(after?));
        self.log.write_rows(after, rows, done);
    }

    /// Moves the purge point to the end of the deleted batches, if that is inside an interval.
    pub(crate) async fn checkpoint_deleted(&self) -> io::Result<()> {
        let _turn = self.replacing.lock().await;
        let Some((snapshot, prefix)) = self.deleted_prefix() else {
            return Ok(());
        };
        let image = match snapshot {
            Some(index) => self.checkpoint(index).await?,
            None => initial_image(),
        };
        let log = self.log.clone();
        let log_start = prefix.log_start;
        let found = blocking(move || prefix.checkpoint(&log, image))
            .await
            .map_err(io::Error::other)??;
        let mut inner = self.inner.write();
        inner.examined_start = log_start;
        if let Some((index, image)) = found {
            inner.unsaved.checkpoints.push((index, image));
            inner.unsaved.dirty = true;
            inner.deleted_through = Some(index);
        }
        Ok(())
    }

    /// Also returns the snapshot from which the replay starts. Whole intervals are purged first, because they need none.
    fn deleted_prefix(&self) -> Option<(Option<LogIndex>, DeletedPrefix)> {
        // Until the purge, a restart needs the row of the snapshot, which the next snapshot deletes.
        let purged = self.log.bounds().last_purged.map(|id| id.index);
        let inner = self.inner.read();
        let state = &inner.state;
        // Releases before format level 4 expect a snapshot at the end of an interval.
        let is_due = state.has_table_rows()
            && state.has_partly_deleted_interval()
            && state.log_start() > inner.examined_start
            && inner.purge_point().max(inner.snapshot) <= purged;
        if !is_due {
            return None;
        }
        let prefix = DeletedPrefix {
            applied: LogIndex::new(inner.applied?.index),
            log_start: state.log_start(),
            rejected: inner.rejected.clone(),
        };
        Some((inner.snapshot, prefix))
    }

    pub(crate) fn purge_point(&self) -> Option<LogIndex> {
        let deleted_through = self.inner.read().deleted_through;
        self.published().purge_point.max(deleted_through)
    }

    /// The checkpoint at the purge point. It is durable when the function returns; only then may the log below it
    /// be deleted.
    pub(super) async fn build_checkpoint(&self) -> io::Result<Image> {
        let _turn = self.replacing.lock().await;
        let (index, kept) = {
            let inner = self.inner.read();
            (inner.purge_point(), inner.snapshot)
        };
        if let Some(kept) = kept.filter(|kept| index <= Some(*kept)) {
            // A checkpoint was installed after this one was requested.
            return self.checkpoint(kept).await;
        }
        let mut index = index.ok_or_else(|| {
            io::Error::other("the log is purged, but the checkpoint for the purged part is missing")
        })?;
        if Defect::SnapshotOfLatest.is_planted() {
            let image = self.inner.read().checkpoint_image();
            index = image.applied.map_or(index, |id| LogIndex::new(id.index));
            let row = put(checkpoint_key(index), image.encode());
            self.log.write_rows(Some(index), vec![row], None);
        }
        // A durable save makes all earlier saves durable: they share one write-ahead log.
        let (done, durable) = completion();
        self.save_then(Some(done));
        wait(durable).await?;
        let image = self.checkpoint(index).await?;
        self.inner.write().snapshot = Some(index);
        let obsolete = vec![delete(checkpoint_keys_below(index))];
        self.log.write_rows(None, obsolete, None);
        Ok(image)
    }

    pub(super) async fn current_checkpoint(&self) -> io::Result<Option<Image>> {
        loop {
            let snapshot = self.inner.read().snapshot;
            let Some(index) = snapshot else {
                return Ok(None);
            };
            match self.checkpoint(index).await {
                Ok(image) => return Ok(Some(image)),
                // A newer checkpoint has replaced this one in the meantime.
                Err(_) if self.inner.read().snapshot != snapshot => {}
                Err(error) => return Err(error),
            }
        }
    }

    /// Adds the message IDs that the encoded image of a checkpoint leaves out. With many of them, it blocks.
    pub(crate) fn complete_snapshot(&self, encoded: Bytes) -> io::Result<Bytes> {
        if !self.with_state(PartitionState::has_table_rows) {
            return Ok(encoded);
        }
        let mut image = Image::decode(encoded).map_err(io::Error::other)?;
        let checkpoint = PartitionState::decode(&image.state).map_err(io::Error::other)?;
        image.state = self
            .with_state(|current| checkpoint.encode_snapshot(current))
            .into();
        Ok(image.encode())
    }

    /// Installs the checkpoint of the leader. openraft then purges the old log, which is entirely below the
    /// checkpoint.
    pub(super) async fn install(&self, mut image: Image) -> io::Result<()> {
        let received = std::mem::take(&mut image.state);
        let decoding = blocking(move || {
            let mut state = PartitionState::decode(&received).map_err(io::Error::other)?;
            drop(received);
            state.mark_all_changed();
            io::Result::Ok((state.save(), state))
        });
        let (saved, state) = decoding.await.map_err(io::Error::other)??;
        let applied = image
            .applied
            .ok_or_else(|| io::Error::other("the checkpoint does not contain its log ID"))?;
        let index = LogIndex::new(applied.index);
        let _turn = self.replacing.lock().await;
        let high_watermark = self.published().high_watermark;
        if state.next_offset() < high_watermark {
            return Err(io::Error::other(format!(
                "the checkpoint of the leader ends at offset {}, but this replica has committed records up to {high_watermark}",
                state.next_offset()
            )));
        }
        image.state = state.encode_checkpoint().into();
        let checkpoint = image.encode();
        image.state = saved.head.into();
        let mut rows = vec![
            delete(all_table_keys()),
            delete(all_offset_index_keys()),
            delete(all_rejected_keys()),
            delete(rewritten_keys_before(u64::MAX)),
            delete(checkpoint_keys_below(index)),
            put(checkpoint_key(index), checkpoint),
            put(APPLIED.to_vec(), image.encode()),
            put(INSTALLED.to_vec(), encode_log_id(&applied)),
        ];
        rows.extend(saved.rows.into_iter().map(table_row));
        self.change_saving(Saving::Allowed, Saving::Suspended);
        let (done, durable) = completion();
        self.log.write_rows(None, rows, Some(done));
        wait(durable).await?;
        {
            let mut inner = self.inner.write();
            inner.applied = image.applied;
            inner.membership = image.membership;
            inner.available_from = state.next_offset();
            inner.state = state;
            inner.rejected.clear();
            inner.rewritten.clear();
            inner.tail.clear();
            inner.unsaved = Unsaved::default();
            inner.save_budget = SaveBudget::after_image(image.state.len());
            inner.snapshot = Some(index);
            *self.oldest_kept.lock() = None;
        }
        self.change_saving(Saving::Suspended, Saving::Allowed);
        self.publish();
        // The rows of earlier aborts stay until the next purge, but the unsaved ones are lost.
        self.aborts.note_purge();
        Ok(())
    }

    fn change_saving(&self, from: Saving, to: Saving) {
        let mut saving = self.saving.lock();
        if *saving == from {
            *saving = to;
        }
    }

    async fn checkpoint(&self, index: LogIndex) -> io::Result<Image> {
        let row = read_row(&self.log, checkpoint_key(index)).await?;
        let bytes = row.ok_or_else(|| {
            io::Error::other(format!(
                "the checkpoint at entry {index} is missing in storage"
            ))
        })?;
        Image::decode(bytes).map_err(io::Error::other)
    }

    /// Deletes memory and rows that belong to purged entries.
    pub(crate) fn forget_purged(&self, last_purged: LogIndex, log_start: Offset) {
        let (log_start, aborted) = {
            let mut inner = self.inner.write();
            inner.rejected = inner.rejected.split_off(&last_purged.next());
            let compacted = inner.state.compacted();
            let compacted_end = compacted.map_or(log_start, |done| done.run.end_offset);
            let purged = inner
                .state
                .checkpoints()
                .find(|one| one.index == last_purged);
            let aborted = purged.map(|one| aborted_keys_through(one.index, one.end_offset));
            (log_start.max(compacted_end), aborted)
        };
        let mut rows = vec![Row::DeleteRange {
            start: all_rejected_keys().start,
            end: rejected_key(last_purged.next()),
        }];
        rows.push(Row::DeleteRange {
            start: all_offset_index_keys().start,
            end: offset_index_key(log_start),
        });
        rows.extend(aborted.map(delete));
        self.aborts.note_purge();
        self.log.write_rows(None, rows, None);
    }
}

fn initial_image() -> Image {
    Image {
        applied: None,
        membership: StoredMembership::default(),
        state: PartitionState::default().encode().into(),
    }
}

fn table_row(row: TableRow) -> Row {
    let key = table_key(&row.key);
    match row.value {
        Some(value) => put(key, value.into()),
        None => Row::Delete { key },
    }
}

fn put(key: Vec<u8>, value: Bytes) -> Row {
    Row::Put { key, value }
}

fn delete(range: Range<Vec<u8>>) -> Row {
    Row::DeleteRange {
        start: range.start,
        end: range.end,
    }
}
