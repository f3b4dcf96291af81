//! The in-memory state of the journal for one Raft group.
//!
//! ```text
//!   floor          first                 tail                   last
//! ----|------------|----------------------|----------------------|
//!  purged or       entries on disk:       payloads also in memory;
//!  in segments     24 bytes each          the newest are not on disk yet
//! ```
//!
//! The index changes when a change is *submitted*, under the lock of the group. The change is added to the queue of
//! the writer under the same lock, so that both have the same order. The writer adds the positions in the files
//! when the entries are durable.

use std::collections::VecDeque;

use bytes::Bytes;
use flotilla_types::{LogId, LogIndex, RaftGroupId, Term, invariant};
use parking_lot::Mutex;

use super::format::FileSequence;
use crate::entry::{EntryKind, LogEntry};
use crate::life::Life;

/// A group with its lock.
#[derive(Debug)]
pub(crate) struct Group {
    pub(crate) id: RaftGroupId,
    pub(crate) index: Mutex<GroupIndex>,
}

/// The position of a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Place {
    pub(crate) file: FileSequence,
    pub(crate) position: u32,
}

/// An entry of the index.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Slot {
    pub(crate) term: Term,
    /// `None` until the entry is durable.
    pub(crate) place: Option<Place>,
    pub(crate) payload_bytes: u32,
    pub(crate) kind: EntryKind,
}

/// The latest value, and the file in which it is durable.
#[derive(Clone, Debug)]
pub(crate) struct Latest<T> {
    pub(crate) value: T,
    /// `None` until the value is durable.
    pub(crate) file: Option<FileSequence>,
}

#[derive(Debug, Default)]
pub(crate) struct GroupIndex {
    slots: VecDeque<Slot>,
    /// The index of the first slot. Undefined if there are no slots.
    first: u64,
    /// The payloads of the last entries, from the oldest cached one on.
    tail: VecDeque<Bytes>,
    payload_bytes: u64,
    pub(crate) vote: Option<Latest<Bytes>>,
    pub(crate) purged: Option<Latest<LogId>>,
    /// The last entry that was released because it is in a segment.
    pub(crate) sealed: Option<LogId>,
    /// The last sealed entry in the newest durable frame.
    pub(crate) sealed_on_disk: Option<Latest<LogId>>,
    pub(crate) removal: Option<Latest<()>>,
    /// The life that began with the last reset.
    pub(crate) reset: Option<Latest<Life>>,
    /// Number of submitted changes that delete or replace something and are not durable yet. While there are any,
    /// the state in memory contains less than must remain after a crash.
    pub(crate) drops_in_flight: u32,
}

impl Group {
    pub(crate) fn new(id: RaftGroupId, index: GroupIndex) -> Self {
        Self {
            id,
            index: Mutex::new(index),
        }
    }
}

impl<T> Latest<T> {
    /// Records the file in which the value is durable. If there is already a newer value, this function is called
    /// again for it.
    pub(crate) fn set_file(latest: &mut Option<Self>, file: FileSequence) {
        if let Some(latest) = latest {
            latest.file = Some(file);
        }
    }
}

impl GroupIndex {
    /// The state of a group after startup: its entries from `first` on, all on disk.
    pub(crate) fn recovered(first: u64, slots: VecDeque<Slot>) -> Self {
        Self {
            payload_bytes: slots.iter().map(|slot| u64::from(slot.payload_bytes)).sum(),
            first,
            slots,
            ..Self::default()
        }
    }

    pub(crate) const fn is_removed(&self) -> bool {
        self.removal.is_some()
    }

    pub(crate) fn life(&self) -> Life {
        self.reset
            .as_ref()
            .map_or_else(Life::default, |reset| reset.value)
    }

    pub(crate) fn range(&self) -> Option<(LogId, LogId)> {
        let first = self.slots.front()?;
        let last = self.slots.back()?;
        Some((
            LogId::new(first.term, LogIndex::new(self.first)),
            LogId::new(last.term, LogIndex::new(self.end() - 1)),
        ))
    }

    /// The last entry before those in the journal.
    pub(crate) fn floor(&self) -> Option<LogId> {
        let purged = self.purged.as_ref().map(|purged| purged.value);
        purged
            .into_iter()
            .chain(self.sealed)
            .max_by_key(|id| id.index)
    }

    /// The index of the next entry, or `None` if any index is allowed.
    pub(crate) fn next_index(&self) -> Option<LogIndex> {
        match self.slots.len() {
            0 => self.floor().map(|floor| floor.index.next()),
            _ => Some(LogIndex::new(self.end())),
        }
    }

    pub(crate) fn slot(&self, index: LogIndex) -> Option<&Slot> {
        let offset = index.get().checked_sub(self.first)?;
        self.slots.get(usize::try_from(offset).ok()?)
    }

    fn slot_mut(&mut self, index: LogIndex) -> Option<&mut Slot> {
        let offset = index.get().checked_sub(self.first)?;
        self.slots.get_mut(usize::try_from(offset).ok()?)
    }

    /// The payload, if it is in memory.
    pub(crate) fn cached(&self, index: LogIndex) -> Option<&Bytes> {
        let offset = index.get().checked_sub(self.tail_start())?;
        self.tail.get(usize::try_from(offset).ok()?)
    }

    pub(crate) fn term_at(&self, index: LogIndex) -> Option<Term> {
        if let Some(slot) = self.slot(index) {
            return Some(slot.term);
        }
        let purged = self.purged.as_ref().map(|purged| purged.value);
        let mut known = purged.into_iter().chain(self.sealed);
        known.find(|id| id.index == index).map(|id| id.term)
    }

    pub(crate) const fn payload_bytes(&self) -> u64 {
        self.payload_bytes
    }

    /// Total size of the payloads below `end`. The function iterates over the entries from `end` on.
    pub(crate) fn payload_bytes_before(&self, end: LogIndex) -> u64 {
        let kept = end.get().saturating_sub(self.first);
        let kept = usize::try_from(kept).unwrap_or(usize::MAX);
        let later = self
            .slots
            .iter()
            .skip(kept)
            .map(|slot| u64::from(slot.payload_bytes));
        self.payload_bytes - later.sum::<u64>()
    }

    pub(crate) fn memory_bytes(&self) -> u64 {
        (self.slots.capacity() * size_of::<Slot>()) as u64
    }

    /// Adds entries that continue the log or replace its end. Returns whether they replaced any.
    pub(crate) fn append(&mut self, entries: &[LogEntry]) -> bool {
        let Some(start) = entries.first().map(|entry| entry.id.index) else {
            return false;
        };
        let replaces = self.truncate_from(start);
        if self.slots.is_empty() {
            self.first = start.get();
        }
        for entry in entries {
            invariant!(
                4,
                entry.id.index.get() == self.end(),
                "entry {} is appended to a log that continues at {}",
                entry.id.index,
                self.end()
            );
            self.payload_bytes += entry.payload.len() as u64;
            self.slots.push_back(Slot {
                term: entry.id.term,
                place: None,
                payload_bytes: entry.payload.len() as u32,
                kind: entry.kind,
            });
            self.tail.push_back(entry.payload.clone());
        }
        replaces
    }

    /// Removes the entries from an index on. Returns whether there were any.
    pub(crate) fn truncate_from(&mut self, first_removed: LogIndex) -> bool {
        let kept = first_removed.get().saturating_sub(self.first);
        let kept = usize::try_from(kept).unwrap_or(usize::MAX);
        if kept >= self.slots.len() {
            return false;
        }
        for slot in self.slots.drain(kept..) {
            self.payload_bytes -= u64::from(slot.payload_bytes);
            self.tail.pop_back();
        }
        true
    }

    /// Removes the entries up to an index.
    pub(crate) fn drop_to(&mut self, last_dropped: LogIndex) {
        if self.slots.is_empty() {
            return;
        }
        let dropped = last_dropped
            .get()
            .saturating_add(1)
            .saturating_sub(self.first);
        let dropped = usize::try_from(dropped)
            .unwrap_or(usize::MAX)
            .min(self.slots.len());
        for slot in self.slots.drain(..dropped) {
            self.payload_bytes -= u64::from(slot.payload_bytes);
        }
        self.first += dropped as u64;
        let cached = self.tail.len().min(self.slots.len());
        self.tail.drain(..self.tail.len() - cached);
        if self.slots.capacity() > 4 * self.slots.len() + 64 {
            self.slots.shrink_to(2 * self.slots.len());
        }
        if self.tail.capacity() > 4 * self.tail.len() + 64 {
            self.tail.shrink_to(2 * self.tail.len());
        }
    }

    /// Removes the entries up to an index, because they are durable in a segment.
    pub(crate) fn seal_to(&mut self, last_sealed: LogIndex) {
        let Some((_, last)) = self.range() else {
            return;
        };
        let last_sealed = last_sealed.min(last.index);
        let Some(slot) = self.slot(last_sealed) else {
            return;
        };
        invariant!(
            1,
            slot.place.is_some(),
            "entry {last_sealed} is sealed before the journal has synced it"
        );
        self.sealed = Some(LogId::new(slot.term, last_sealed));
        self.drop_to(last_sealed);
    }

    /// Removes all state, except that the group was removed.
    pub(crate) fn remove(&mut self) {
        *self = Self {
            removal: Some(Latest {
                value: (),
                file: None,
            }),
            drops_in_flight: self.drops_in_flight,
            ..Self::default()
        };
    }

    /// Removes all state except the vote: another life of the log begins.
    pub(crate) fn reset(&mut self, life: Life) {
        *self = Self {
            vote: self.vote.take(),
            reset: Some(Latest {
                value: life,
                file: None,
            }),
            drops_in_flight: self.drops_in_flight,
            ..Self::default()
        };
    }

    /// Sets the position of an entry that is now durable, unless it was removed in the meantime.
    pub(crate) fn set_place(&mut self, id: LogId, place: Place) {
        if let Some(slot) = self.slot_mut(id.index)
            && slot.term == id.term
        {
            slot.place = Some(place);
        }
    }

    /// Changes the position of an entry that was copied from `old` to `new`.
    pub(crate) fn move_place(&mut self, id: LogId, old: Place, new: Place) {
        if let Some(slot) = self.slot_mut(id.index)
            && slot.term == id.term
            && slot.place == Some(old)
        {
            slot.place = Some(new);
        }
    }

    /// Frees the memory of cached payloads up to an entry, if the entry was not replaced since it was written.
    pub(crate) fn evict_to(&mut self, last: LogId) {
        if self
            .slot(last.index)
            .is_none_or(|slot| slot.term != last.term)
        {
            return;
        }
        while !self.tail.is_empty() && self.tail_start() <= last.index.get() {
            let oldest = LogIndex::new(self.tail_start());
            if self.slot(oldest).is_none_or(|slot| slot.place.is_none()) {
                return;
            }
            self.tail.pop_front();
        }
    }

    /// The index after the last entry. Undefined if there are no entries.
    fn end(&self) -> u64 {
        self.first + self.slots.len() as u64
    }

    fn tail_start(&self) -> u64 {
        self.end() - self.tail.len() as u64
    }
}
