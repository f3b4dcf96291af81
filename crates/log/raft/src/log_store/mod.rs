//! The log of openraft, stored in one group of the node's storage.
//!
//! An operation completes here only when storage reports that it is durable. Entries can be read as soon as they
//! are appended, before they are durable: replication to followers runs in parallel with the sync on this node.

mod append_times;
mod damage;
mod group_commit;
mod invariants;
mod pace;

#[cfg(test)]
mod conformance_test;

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, Range, RangeBounds, RangeInclusive};
use std::sync::Arc;
use std::time::Duration;

use flotilla_net::memory::budget;
use flotilla_storage::{GroupLog, LogEntry, StorageError};
use flotilla_types::{Defect, LogIndex};
use futures::{Stream, StreamExt, stream};
use openraft::storage::{IOFlushed, LogState, RaftLogStorage};
use openraft::{EntryPayload, RaftLogReader};
use tokio::sync::oneshot;

pub(crate) use self::append_times::AppendTimes;
pub(crate) use self::damage::ReplicationBarrier;
pub(crate) use self::group_commit::GroupCommit;
pub(crate) use self::invariants::MachineProgress;
use self::invariants::{
    assert_append_extends, assert_snapshot_covers_purge, assert_truncation_spares_applied,
    assert_vote_advances,
};
pub(crate) use self::pace::Pace;
use crate::blocking::blocking;
use crate::codec::{decode_vote, encode_vote, from_log_id, from_stored, to_log_id, to_stored};
use crate::type_config::{CommittedLeaderId, Entry, RaftLogId, TypeConfig, Vote};

/// Maximum bytes of entries in one replication request.
const REPLICATION_BYTES_MAX: usize = 1 << 20;
/// The same limit for entries that are read from disk. It is small so that other requests do not wait long behind
/// them.
const CATCH_UP_BYTES_MAX: usize = 256 << 10;
/// Maximum bytes of entries that are read ahead for the state machine.
const APPLY_BYTES_MAX: usize = 4 << 20;
/// The pause before replication tries a damaged entry again.
const DAMAGE_RETRY_DELAY: Duration = Duration::from_secs(1);

/// The log of one Raft group. Clones read the same log.
#[derive(Clone)]
pub(crate) struct LogStore {
    log: GroupLog,
    group_commit: Arc<GroupCommit>,
    /// Rate limit for entries that are not in memory and are read for followers.
    catch_up: Pace,
    gaps: Gaps,
    /// `None` in the conformance suite, which changes a log without regard to its state machine.
    machine: Option<Arc<dyn MachineProgress>>,
    pub(crate) append_times: Arc<AppendTimes>,
    pub(crate) barrier: Arc<ReplicationBarrier>,
}

/// Whether a log may begin at another index than the one after its purged part. In production this never happens,
/// but the conformance suite of openraft writes such logs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Gaps {
    Refused,
    #[cfg(test)]
    Allowed,
}

impl LogStore {
    pub(crate) fn new(
        log: GroupLog,
        group_commit: Arc<GroupCommit>,
        catch_up: Pace,
        machine: Arc<dyn MachineProgress>,
    ) -> Self {
        Self {
            log,
            group_commit,
            catch_up,
            gaps: Gaps::Refused,
            machine: Some(machine),
            append_times: Arc::default(),
            barrier: Arc::default(),
        }
    }

    #[cfg(test)]
    pub(crate) fn with_gaps(log: GroupLog, group_commit: Arc<GroupCommit>) -> Self {
        Self {
            log,
            group_commit,
            catch_up: Pace::new(0),
            gaps: Gaps::Allowed,
            machine: None,
            append_times: Arc::default(),
            barrier: Arc::default(),
        }
    }

    /// The index of the first entry in the log, if there is one.
    fn first(&self) -> u64 {
        let bounds = self.log.bounds();
        let after_purged = bounds.last_purged.map_or(0, |id| id.index.get() + 1);
        match self.gaps {
            Gaps::Refused => after_purged,
            #[cfg(test)]
            Gaps::Allowed => {
                let end = bounds.last.map_or(0, |id| id.index.get() + 1);
                (after_purged..end)
                    .find(|index| {
                        self.log
                            .term_at(LogIndex::new(*index))
                            .is_ok_and(|term| term.is_some())
                    })
                    .unwrap_or(end)
            }
        }
    }

    /// Reads entries from the start of `range`, up to `bytes_max`, but at least one if there is one.
    async fn read(&self, range: Range<u64>, bytes_max: usize) -> io::Result<Vec<Entry>> {
        if range.is_empty() {
            return Ok(Vec::new());
        }
        match self.read_cached(&range, bytes_max) {
            Some(entries) => entries,
            None => self.read_stored(range, bytes_max).await,
        }
    }

    /// Like [`Self::read`], but from memory only. Returns `None` if the first entry is not in memory.
    fn read_cached(&self, range: &Range<u64>, bytes_max: usize) -> Option<io::Result<Vec<Entry>>> {
        let range = LogIndex::new(range.start)..LogIndex::new(range.end);
        self.log.read_cached(range, bytes_max).map(decode)
    }

    async fn read_stored(&self, range: Range<u64>, bytes_max: usize) -> io::Result<Vec<Entry>> {
        let range = LogIndex::new(range.start)..LogIndex::new(range.end);
        let log = self.log.clone();
        let stored = blocking(move || log.read(range, bytes_max))
            .await
            .map_err(io::Error::other)?
            .map_err(io::Error::other)?;
        decode(stored)
    }

    /// The entry, if the error is about a damaged one that does not park the replica.
    fn tolerated_damage(&self, error: &io::Error) -> Option<u64> {
        let machine = self.machine.as_ref()?;
        let cause = error.get_ref()?.downcast_ref::<StorageError>()?;
        let index = cause.damaged_entry()?.get();
        (machine.serves_with_damage() && Some(index) <= machine.applied_index()).then_some(index)
    }

    /// Reads for a follower, and ends before tolerated damage.
    async fn read_to_replicate(&self, mut range: Range<u64>) -> io::Result<Vec<Entry>> {
        while !range.is_empty() {
            match self.read_stored(range.clone(), CATCH_UP_BYTES_MAX).await {
                Err(error) => range.end = self.tolerated_damage(&error).ok_or(error)?,
                read => return read,
            }
        }
        self.barrier.set(range.start);
        Ok(Vec::new())
    }

    /// At its start, openraft reads the first entry, and uses only its ID.
    async fn first_entry(&self, index: u64) -> io::Result<Vec<Entry>> {
        match self.read(index..index + 1, APPLY_BYTES_MAX).await {
            Err(error) if self.tolerated_damage(&error).is_some() => {}
            read => return read,
        }
        let log = self.log.clone();
        let term = blocking(move || damage::term_at(&log, LogIndex::new(index)));
        let term = term.await.map_err(io::Error::other)??;
        Ok(vec![Entry {
            log_id: RaftLogId::new(CommittedLeaderId::new(term.get()), index),
            payload: EntryPayload::Blank,
        }])
    }

    fn clamp(&self, range: &impl RangeBounds<u64>) -> Range<u64> {
        let bounds = self.log.bounds();
        let first = self.first();
        let end = bounds.last.map_or(0, |id| id.index.get() + 1);
        let start = match range.start_bound() {
            Bound::Included(start) => *start,
            Bound::Excluded(before) => before + 1,
            Bound::Unbounded => first,
        };
        let stop = match range.end_bound() {
            Bound::Included(last) => last + 1,
            Bound::Excluded(end) => *end,
            Bound::Unbounded => end,
        };
        start.max(first)..stop.min(end)
    }
}

impl RaftLogReader<TypeConfig> for LogStore {
    async fn try_get_log_entries<RB>(&mut self, range: RB) -> io::Result<Vec<Entry>>
    where
        RB: RangeBounds<u64> + Clone + Debug + Send,
    {
        let range = self.clamp(&range);
        if range.start == self.first() && range.end == range.start + 1 {
            return self.first_entry(range.start).await;
        }
        let mut entries: Vec<Entry> = Vec::new();
        let mut next = range.start;
        while next < range.end {
            let more = self.read(next..range.end, APPLY_BYTES_MAX).await?;
            next = end_of(&more, next)?;
            entries.extend(more);
        }
        Ok(entries)
    }

    /// Reads the range in parts, so that catching up with a long log needs a limited amount of memory.
    ///
    /// openraft counts the whole range as applied, so the stream fails if the log ends earlier. That happens to a group that
    /// is removed or emptied, because its state machine runs on for a moment after the shutdown.
    async fn entries_stream<RB>(
        &mut self,
        range: RB,
    ) -> impl Stream<Item = io::Result<Entry>> + Send
    where
        RB: RangeBounds<u64> + Clone + Debug + Send,
    {
        let range = match (self.gaps, range.end_bound()) {
            (Gaps::Refused, Bound::Excluded(end)) => self.clamp(&range).start..*end,
            _ => self.clamp(&range),
        };
        let store = self.clone();
        stream::unfold(Some(range), move |rest| {
            let store = store.clone();
            async move {
                let range = rest.filter(|range| !range.is_empty())?;
                let piece = async {
                    let entries = store.read(range.clone(), APPLY_BYTES_MAX).await?;
                    let next = end_of(&entries, range.start)?;
                    Ok::<_, io::Error>((entries, next))
                };
                match piece.await {
                    Ok((entries, next)) => {
                        let items = entries.into_iter().map(Ok).collect::<Vec<_>>();
                        Some((stream::iter(items), Some(next..range.end)))
                    }
                    Err(error) => Some((stream::iter(vec![Err(error)]), None)),
                }
            }
        })
        .flatten()
        .boxed()
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        let range = start..end;
        if range.is_empty() {
            return Ok(Vec::new());
        }
        if let Some(entries) = self.read_cached(&range, REPLICATION_BYTES_MAX) {
            return entries;
        }
        // Many groups can wait for their turn, each with its entries.
        let mut memory = budget().catch_up.reserve(REPLICATION_BYTES_MAX, None).await;
        let entries = self.read_to_replicate(range).await?;
        let bytes = entries.iter().map(payload_bytes).sum();
        memory.settle(bytes);
        self.catch_up.take(bytes).await;
        if self.barrier.is_at(start) {
            tokio::time::sleep(DAMAGE_RETRY_DELAY).await;
        }
        Ok(entries)
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        let vote = self.log.vote().map(decode_vote).transpose();
        vote.map_err(io::Error::other)
    }

    /// Finds the last entry of each term by binary search on terms, without reading payloads.
    async fn get_key_log_ids(
        &mut self,
        range: RangeInclusive<RaftLogId>,
    ) -> io::Result<Vec<RaftLogId>> {
        let log = self.log.clone();
        let (first, last) = range.into_inner();
        blocking(move || key_log_ids(&log, first, last))
            .await
            .map_err(io::Error::other)?
    }
}

fn decode(stored: Vec<LogEntry>) -> io::Result<Vec<Entry>> {
    let entries = stored.into_iter();
    entries
        .map(|entry| from_stored(entry).map_err(io::Error::other))
        .collect()
}

fn payload_bytes(entry: &Entry) -> usize {
    match &entry.payload {
        EntryPayload::Normal(command) => command.0.len(),
        EntryPayload::Blank | EntryPayload::Membership(_) => 0,
    }
}

/// The index after the last entry that was read. A read without any entry means that entries are missing.
fn end_of(entries: &[Entry], start: u64) -> io::Result<u64> {
    entries
        .last()
        .map(|entry| entry.log_id.index + 1)
        .ok_or_else(|| io::Error::other(format!("the log entry at index {start} is missing")))
}

/// The last log ID of every term in `first..=last`.
fn key_log_ids(log: &GroupLog, first: RaftLogId, last: RaftLogId) -> io::Result<Vec<RaftLogId>> {
    let mut ids = Vec::new();
    let mut from = first;
    while from.leader_id.term < last.leader_id.term {
        // Invariant of the binary search: `low` is in the term of `from`, `high` is in a later one.
        let (mut low, mut high) = (from, last);
        while high.index - low.index > 1 {
            let middle = low.index + (high.index - low.index) / 2;
            let term = damage::term_at(log, LogIndex::new(middle))?;
            let id = RaftLogId::new(CommittedLeaderId::new(term.get()), middle);
            if term.get() == from.leader_id.term {
                low = id;
            } else {
                high = id;
            }
        }
        ids.push(low);
        from = high;
    }
    ids.push(last);
    Ok(ids)
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<TypeConfig>> {
        let bounds = self.log.bounds();
        Ok(LogState {
            last_purged_log_id: bounds.last_purged.map(from_log_id),
            last_log_id: bounds.last.map(from_log_id),
        })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        if Defect::VoteNotStored.is_planted() {
            return Ok(());
        }
        if let Some(stored) = self.read_vote().await? {
            assert_vote_advances(self.log.id(), stored, *vote);
        }
        let (done, durable) = completion();
        self.log.save_vote(encode_vote(vote), done);
        if Defect::VoteBeforeSync.is_planted() {
            return Ok(());
        }
        wait(durable).await
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<TypeConfig>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + Send,
        I::IntoIter: Send,
    {
        let entries: Vec<_> = entries.into_iter().map(|entry| to_stored(&entry)).collect();
        let bytes = entries.iter().map(|entry| entry.payload.len()).sum();
        self.catch_up.note_intake(bytes);
        if let Some(first) = entries.first() {
            assert_append_extends(&self.log, first);
            self.append_times
                .note(first.id.index.get(), tokio::time::Instant::now());
        }
        if Defect::SealUncommitted.is_planted()
            && let Some(last) = self.log.bounds().last
        {
            self.log.allow_sealing(last.index, &[]);
        }
        if Defect::AcknowledgeBeforeSync.is_planted() {
            self.log.append(entries, Box::new(|_| ()));
            callback.io_completed(Ok(()));
            return Ok(());
        }
        self.group_commit
            .append(&self.log, entries, bytes, callback);
        Ok(())
    }

    async fn truncate_after(&mut self, last_log_id: Option<RaftLogId>) -> io::Result<()> {
        // There is no need to wait: the journal is a single queue, so later appends are written after this
        // truncation.
        let first_removed = last_log_id.map_or(0, |id| id.index + 1);
        if let Some(machine) = &self.machine {
            assert_truncation_spares_applied(self.log.id(), &**machine, first_removed);
        }
        let (done, _) = completion();
        self.log.truncate_from(LogIndex::new(first_removed), done);
        Ok(())
    }

    async fn purge(&mut self, log_id: RaftLogId) -> io::Result<()> {
        if let Some(machine) = &self.machine {
            assert_snapshot_covers_purge(self.log.id(), &**machine, log_id.index);
        }
        let (done, _) = completion();
        self.log.purge_to(to_log_id(&log_id), done);
        Ok(())
    }
}

type Durable = oneshot::Receiver<Result<(), StorageError>>;

/// A completion and the receiver of its result.
pub(crate) fn completion() -> (flotilla_storage::Completion, Durable) {
    let (sender, receiver) = oneshot::channel();
    let done = Box::new(move |result| {
        // Some completions have no receiver. The writer reports failures itself.
        let _ = sender.send(result);
    });
    (done, receiver)
}

pub(crate) async fn wait(durable: Durable) -> io::Result<()> {
    match durable.await {
        Ok(result) => result.map_err(io::Error::other),
        Err(_) => Err(io::Error::other(
            "storage was closed before the operation completed",
        )),
    }
}
