//! Tables in memory, for simulations. A crash loses exactly the data that RocksDB may lose.
//!
//! Rows use a simulated write-ahead log: a crash keeps all synced changes and any prefix of the others. Leftovers
//! bypass the log and are durable only after a flush. A segment is either complete or absent.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::{Bound, Range};
use std::path::Path;
use std::sync::Arc;

use flotilla_types::{LogIndex, RaftGroupId};
use parking_lot::Mutex;

use crate::config::StorageConfig;
use crate::disk::Fault;
use crate::tables::keys::{EntryKey, SegmentId};
use crate::tables::{
    Change, Durability, EntryFamily, EntryScan, EntryVisitor, KeyValue, OpenTables,
    OpenTablesError, RowFamily, SegmentFile, SegmentWriter, Tables, TablesError,
};

/// The tables of one simulated machine. Clones share them. They continue to exist after the store that uses them.
#[derive(Clone, Default)]
pub struct MemoryTables {
    state: Arc<Mutex<State>>,
    interruption: Arc<Mutex<Option<Interruption>>>,
}

/// Points at which a test can interrupt an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Moment {
    /// A scan has found what it is going to show.
    Scan,
    /// A segment is written, but not there yet.
    Ingest,
    /// Leftovers are written, but not durable yet.
    Flush,
}

type Interruption = (Moment, Box<dyn FnOnce() + Send>);

#[derive(Clone, Default)]
struct State {
    is_open: bool,
    segments: BTreeMap<EntryKey, Segment>,
    shared: BTreeMap<SegmentId, Segment>,
    /// What a reader sees, and what a crash without any unsynced change leaves.
    visible: Rows,
    durable: Rows,
    /// Logged changes that no sync has covered, each applied to `visible` already.
    unsynced: Vec<Vec<Change>>,
    operations: u64,
    faults: Vec<Fault>,
    /// How many operations succeed after the next rewrite has begun.
    stop_in_rewrite: Option<u64>,
    is_stopped: bool,
    is_full: bool,
    unreadable: Option<RaftGroupId>,
}

#[derive(Clone)]
struct Segment {
    last: LogIndex,
    bytes: u64,
    values: BTreeMap<EntryKey, Vec<u8>>,
}

#[derive(Clone, Default)]
struct Rows {
    rows: BTreeMap<(RowFamily, Vec<u8>), Vec<u8>>,
    leftovers: BTreeMap<EntryKey, Vec<u8>>,
}

impl MemoryTables {
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a fault. Operations are counted over the changes made here.
    pub fn inject(&self, fault: Fault) {
        self.state.lock().faults.push(fault);
    }

    /// Stops the machine after this many operations, counted from the next time that a sealed entry is copied. A crash before that
    /// time does not cancel it.
    pub fn stop_in_next_rewrite(&self, operations: u64) {
        self.state.lock().stop_in_rewrite = Some(operations);
    }

    /// Cancels the faults that have not happened yet.
    pub fn cancel_faults(&self) {
        let mut state = self.state.lock();
        state.stop_in_rewrite = None;
        state.faults.clear();
    }

    /// How many changes were counted, the next one's number.
    pub fn operations(&self) -> u64 {
        self.state.lock().operations
    }

    /// Makes every change fail because of a full disk, until this is called with `false`.
    pub fn set_full(&self, is_full: bool) {
        self.state.lock().is_full = is_full;
    }

    /// Deletes the segment that begins at an entry, to simulate lost data. Returns false if there is none.
    pub fn lose_segment(&self, group: RaftGroupId, first: LogIndex) -> bool {
        let lost = self
            .state
            .lock()
            .segments
            .remove(&EntryKey::new(group, first));
        lost.is_some()
    }

    /// Deletes one of the existing segments, selected by `number` modulo their count. Returns the groups in it, or
    /// `None` if there is no segment.
    pub fn lose_some_segment(&self, number: usize) -> Option<BTreeSet<RaftGroupId>> {
        let mut state = self.state.lock();
        let nth = number.checked_rem(state.segments.len() + state.shared.len())?;
        let lost = if let Some(nth) = nth.checked_sub(state.segments.len()) {
            let id = *state.shared.keys().nth(nth)?;
            state.shared.remove(&id)?
        } else {
            let first = *state.segments.keys().nth(nth)?;
            state.segments.remove(&first)?
        };
        Some(lost.values.keys().map(|key| key.group).collect())
    }

    /// The entries of all segments and leftovers, including the deleted ones that are still stored.
    pub fn sealed_entries(&self) -> Vec<(RaftGroupId, LogIndex)> {
        let state = self.state.lock();
        let keys = state.files().flat_map(BTreeMap::keys);
        keys.map(|key| (key.group, key.index)).collect()
    }

    /// Whether an injected fault has stopped the machine.
    pub fn is_stopped(&self) -> bool {
        self.state.lock().is_stopped
    }

    /// Simulates a crash and restart. All synced changes remain, and the first `unsynced_kept` of the others.
    pub fn crash(&self, unsynced_kept: usize) {
        let mut state = self.state.lock();
        let state = &mut *state;
        for changes in state.unsynced.drain(..).take(unsynced_kept) {
            state.durable.apply(&changes);
        }
        state.unsynced.clear();
        state.visible = state.durable.clone();
        state.is_open = false;
        state.is_stopped = false;
        state.faults.clear();
    }

    /// How many changes no sync has covered yet.
    pub fn unsynced_count(&self) -> usize {
        self.state.lock().unsynced.len()
    }

    /// An independent copy of the tables.
    #[must_use]
    pub fn fork(&self) -> Self {
        Self {
            state: Arc::new(Mutex::new(self.state.lock().clone())),
            interruption: Arc::default(),
        }
    }

    /// Calls `act` at the next such moment, during the operation.
    #[cfg(test)]
    pub(crate) fn interrupt(&self, moment: Moment, act: impl FnOnce() + Send + 'static) {
        *self.interruption.lock() = Some((moment, Box::new(act)));
    }

    /// Whether the call requested with [`Self::interrupt`] has not happened yet.
    #[cfg(test)]
    pub(crate) fn awaits_interruption(&self) -> bool {
        self.interruption.lock().is_some()
    }

    fn reach(&self, moment: Moment) {
        let interruption = self.interruption.lock().take_if(|(at, _)| *at == moment);
        if let Some((_, act)) = interruption {
            act();
        }
    }

    /// Makes every read of the sealed entries of a group fail, as a bad sector does.
    pub fn set_unreadable(&self, group: Option<RaftGroupId>) {
        self.state.lock().unreadable = group;
    }

    /// Flips one bit of a sealed entry, wherever it is stored. Returns false if it is not stored.
    pub fn flip_bit(&self, group: RaftGroupId, index: LogIndex, bit: usize) -> bool {
        let mut state = self.state.lock();
        let key = EntryKey::new(group, index);
        let State {
            segments,
            shared,
            visible,
            durable,
            ..
        } = &mut *state;
        let values = segments
            .values_mut()
            .chain(shared.values_mut())
            .map(|segment| &mut segment.values);
        let leftovers = [&mut visible.leftovers, &mut durable.leftovers];
        let mut found = false;
        for value in values
            .chain(leftovers)
            .filter_map(|values| values.get_mut(&key))
        {
            let position = bit / 8 % value.len();
            value[position] ^= 1 << (bit % 8);
            found = true;
        }
        found
    }

    /// First and last index of each of the group's segments.
    pub fn segment_ranges(&self, group: RaftGroupId) -> Vec<(LogIndex, LogIndex)> {
        let state = self.state.lock();
        let segments = state
            .segments
            .iter()
            .filter(|(first, _)| first.group == group);
        segments
            .map(|(first, segment)| (first.index, segment.last))
            .collect()
    }

    /// Indexes of the group's leftovers, listed or not.
    pub fn leftover_indexes(&self, group: RaftGroupId) -> BTreeSet<LogIndex> {
        let state = self.state.lock();
        let keys = state.visible.leftovers.keys();
        keys.filter(|key| key.group == group)
            .map(|key| key.index)
            .collect()
    }

    /// Counts a change and executes it, unless a fault prevents it. Returns the result.
    fn operate<T>(&self, change: impl FnOnce(&mut State) -> T) -> Result<T, TablesError> {
        let mut state = self.state.lock();
        if state.is_stopped {
            return Err(stopped());
        }
        if state.is_full {
            return Err(TablesError::NoSpace(Arc::new(io::Error::from(
                io::ErrorKind::StorageFull,
            ))));
        }
        let number = state.operations;
        state.operations += 1;
        for fault in state.faults.clone() {
            match fault {
                Fault::StopBefore(at) if at == number => {
                    state.is_stopped = true;
                    return Err(stopped());
                }
                Fault::StopAfter(at) if at == number => {
                    change(&mut state);
                    state.is_stopped = true;
                    return Err(stopped());
                }
                Fault::Fail(at, kind) if at == number => {
                    let cause = Arc::new(io::Error::from(kind));
                    return Err(match kind {
                        io::ErrorKind::StorageFull => TablesError::NoSpace(cause),
                        _ => TablesError::Failed(cause),
                    });
                }
                _ => {}
            }
        }
        Ok(change(&mut state))
    }

    fn look<T>(&self, at: impl FnOnce(&State) -> T) -> Result<T, TablesError> {
        let state = self.state.lock();
        if state.is_stopped {
            Err(stopped())
        } else {
            Ok(at(&state))
        }
    }
}

fn stopped() -> TablesError {
    TablesError::Failed(Arc::new(io::Error::other("the machine has stopped")))
}

impl Rows {
    fn apply(&mut self, changes: &[Change]) {
        for change in changes {
            match change {
                Change::Put(family, key, value) => {
                    self.rows.insert((*family, key.clone()), value.clone());
                }
                Change::Delete(family, key) => {
                    self.rows.remove(&(*family, key.clone()));
                }
                Change::DeleteRange(family, range) => {
                    self.rows
                        .retain(|(of, key), _| of != family || !range.contains(key));
                }
                Change::DropLeftovers(group, range) => {
                    let dropped =
                        |key: &EntryKey| key.group == *group && range.contains(&key.index);
                    self.leftovers.retain(|key, _| !dropped(key));
                }
            }
        }
    }
}

impl State {
    fn files(&self) -> impl Iterator<Item = &BTreeMap<EntryKey, Vec<u8>>> {
        let segments = self.segments.values().chain(self.shared.values());
        segments
            .map(|segment| &segment.values)
            .chain([&self.durable.leftovers])
    }

    fn on_entry_written(&mut self, key: EntryKey) {
        if let Some(operations) = self.stop_in_rewrite
            && self.files().any(|file| file.contains_key(&key))
        {
            self.stop_in_rewrite = None;
            let at = self.operations + operations;
            self.faults.push(Fault::StopBefore(at));
        }
    }

    /// Flushed deletions are durable; replaying them later must not touch what came after.
    fn flush_leftovers(&mut self) {
        self.durable.leftovers = self.visible.leftovers.clone();
        for changes in &mut self.unsynced {
            changes.retain(|change| !matches!(change, Change::DropLeftovers(..)));
        }
    }
}

impl OpenTables for MemoryTables {
    fn open(
        &self,
        _dir: &Path,
        _config: &StorageConfig,
    ) -> Result<Arc<dyn Tables>, OpenTablesError> {
        let mut state = self.state.lock();
        if std::mem::replace(&mut state.is_open, true) {
            return Err(OpenTablesError::InUse);
        }
        Ok(Arc::new(self.clone()))
    }
}

impl Tables for MemoryTables {
    fn segments(&self) -> Result<Vec<SegmentFile>, TablesError> {
        self.look(|state| {
            let segments = state.segments.iter();
            segments
                .map(|(first, segment)| SegmentFile {
                    first: *first,
                    last: segment.last,
                    bytes: segment.bytes,
                })
                .collect()
        })
    }

    fn begin_segment(&self, first: EntryKey) -> Result<Box<dyn SegmentWriter + '_>, TablesError> {
        Ok(MemorySegment::begin(self, move |state, segment| {
            let overlap = state.segments.iter().find(|(start, other)| {
                start.group == first.group
                    && start.index <= segment.last
                    && first.index <= other.last
            });
            assert!(overlap.is_none(), "an entry is in at most one segment");
            state.segments.insert(first, segment);
        }))
    }

    fn shared_segments(&self) -> Result<Vec<(SegmentId, u64)>, TablesError> {
        self.look(|state| {
            state
                .shared
                .iter()
                .map(|(id, segment)| (*id, segment.bytes))
                .collect()
        })
    }

    fn begin_shared_segment(
        &self,
        id: SegmentId,
    ) -> Result<Box<dyn SegmentWriter + '_>, TablesError> {
        Ok(MemorySegment::begin(self, move |state, segment| {
            let replaced = state.shared.insert(id, segment);
            assert!(replaced.is_none(), "each shared segment has its own id");
        }))
    }

    fn drop_shared_segment(&self, id: SegmentId) -> Result<(), TablesError> {
        self.operate(|state| drop(state.shared.remove(&id)))
    }

    fn drop_segments(&self, group: RaftGroupId, last: LogIndex) -> Result<(), TablesError> {
        self.operate(|state| {
            let dropped =
                |first: &EntryKey, segment: &Segment| first.group == group && segment.last <= last;
            state
                .segments
                .retain(|first, segment| !dropped(first, segment));
        })
    }

    fn write_leftovers(&self, entries: &[(EntryKey, Vec<u8>)]) -> Result<(), TablesError> {
        if let Some((key, _)) = entries.first() {
            self.state.lock().on_entry_written(*key);
        }
        self.operate(|state| state.visible.leftovers.extend(entries.iter().cloned()))
    }

    fn flush_leftovers(&self) -> Result<(), TablesError> {
        self.reach(Moment::Flush);
        self.operate(State::flush_leftovers)
    }

    fn compact_leftovers(&self) -> Result<(), TablesError> {
        self.operate(State::flush_leftovers)
    }

    fn leftover_file_bytes(&self) -> Result<u64, TablesError> {
        self.look(|state| {
            let values = state.durable.leftovers.values();
            values.map(|value| value.len() as u64).sum()
        })
    }

    /// All durable leftovers count as one file.
    fn leftover_files(&self) -> Result<Vec<u64>, TablesError> {
        Ok(vec![0])
    }

    fn leftover_keys(&self, _file: u64) -> Result<Vec<(EntryKey, u64)>, TablesError> {
        self.look(|state| {
            let entries = state.durable.leftovers.iter();
            entries
                .map(|(key, value)| (*key, value.len() as u64))
                .collect()
        })
    }

    fn scan(&self, scan: &EntryScan, visit: &mut EntryVisitor<'_>) -> Result<(), TablesError> {
        let (group, range) = (scan.group, &scan.range);
        if self.state.lock().unreadable == Some(group) {
            return Err(TablesError::Failed(Arc::new(io::Error::other(
                "bad sector",
            ))));
        }
        let found = self.look(|state| {
            let wanted = EntryKey::new(group, range.start)..EntryKey::new(group, range.end);
            let select = |values: &BTreeMap<EntryKey, Vec<u8>>| {
                let found = values.range(wanted.clone());
                found
                    .map(|(key, value)| (*key, value.clone()))
                    .collect::<Vec<_>>()
            };
            match scan.family {
                EntryFamily::Leftovers => select(&state.visible.leftovers),
                EntryFamily::Shared(id) => {
                    let segment = state.shared.get(&id);
                    segment.map_or_else(Vec::new, |segment| select(&segment.values))
                }
                EntryFamily::Segments => state
                    .segments
                    .values()
                    .flat_map(|segment| select(&segment.values))
                    .collect(),
            }
        })?;
        self.reach(Moment::Scan);
        for (key, value) in found {
            if visit(key, &value).is_break() {
                break;
            }
        }
        Ok(())
    }

    fn write(&self, changes: &[Change], durability: Durability) -> Result<(), TablesError> {
        self.operate(|state| {
            state.visible.apply(changes);
            if !changes.is_empty() {
                state.unsynced.push(changes.to_vec());
            }
            if durability == Durability::Synced {
                for changes in std::mem::take(&mut state.unsynced) {
                    state.durable.apply(&changes);
                }
            }
        })
    }

    fn row(&self, family: RowFamily, key: &[u8]) -> Result<Option<Vec<u8>>, TablesError> {
        self.look(|state| state.visible.rows.get(&(family, key.to_vec())).cloned())
    }

    fn rows(
        &self,
        family: RowFamily,
        range: Range<Vec<u8>>,
        count_max: usize,
    ) -> Result<Vec<KeyValue>, TablesError> {
        if range.start >= range.end {
            return Ok(Vec::new());
        }
        self.look(|state| {
            let rows = state
                .visible
                .rows
                .range((family, range.start)..(family, range.end));
            rows.take(count_max)
                .map(|((_, key), value)| (key.clone(), value.clone()))
                .collect()
        })
    }

    fn last_row_at_or_before(
        &self,
        family: RowFamily,
        key: &[u8],
        floor: &[u8],
    ) -> Result<Option<KeyValue>, TablesError> {
        self.look(|state| {
            let floor = Bound::Included((family, floor.to_vec()));
            let key = Bound::Included((family, key.to_vec()));
            let found = state.visible.rows.range((floor, key)).next_back();
            found.map(|((_, key), value)| (key.clone(), value.clone()))
        })
    }

    fn close(&self) -> Result<(), TablesError> {
        self.state.lock().is_open = false;
        self.write(&[], Durability::Synced)
    }
}

struct MemorySegment<'a, Insert> {
    tables: &'a MemoryTables,
    segment: Segment,
    insert: Insert,
}

impl<'a, Insert: FnOnce(&mut State, Segment)> MemorySegment<'a, Insert> {
    fn begin(tables: &'a MemoryTables, insert: Insert) -> Box<Self> {
        let segment = Segment {
            last: LogIndex::new(0),
            bytes: 0,
            values: BTreeMap::new(),
        };
        Box::new(Self {
            tables,
            segment,
            insert,
        })
    }
}

impl<Insert: FnOnce(&mut State, Segment)> SegmentWriter for MemorySegment<'_, Insert> {
    fn put(&mut self, key: EntryKey, value: &[u8]) -> Result<(), TablesError> {
        let previous = self.segment.values.keys().next_back();
        assert!(previous < Some(&key), "the keys of a segment increase");
        self.tables.state.lock().on_entry_written(key);
        self.segment.last = key.index;
        self.segment.bytes += value.len() as u64;
        self.segment.values.insert(key, value.to_vec());
        Ok(())
    }

    fn ingest(self: Box<Self>) -> Result<u64, TablesError> {
        let Self {
            tables,
            segment,
            insert,
        } = *self;
        let bytes = segment.bytes;
        tables.reach(Moment::Ingest);
        tables.operate(|state| insert(state, segment))?;
        Ok(bytes)
    }
}
