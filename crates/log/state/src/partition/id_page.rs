//! Consecutive message IDs with their own hash index, in 32 bytes for each ID.
//!
//! IDs expire in the order of their arrival, so whole pages are freed, and no step rehashes more than one page.

use std::hash::{BuildHasher, RandomState};

use flotilla_types::{MessageId, Offset, Timestamp};

/// A position in a page has 16 bits.
const PAGE_IDS_MAX: usize = 1 << 16;

/// The record that has a message ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Remembered {
    pub(super) offset: Offset,
    pub(super) appended_at: Timestamp,
}

#[derive(Clone, Debug)]
pub(super) struct IdPage {
    base: Remembered,
    /// Oldest first.
    entries: Vec<Entry>,
    /// The entries before this position have expired.
    start: usize,
    /// Linear probing. At most half of the slots are used. Those of removed entries stay until the next rebuild.
    slots: Vec<Slot>,
    used_slots: usize,
}

/// The offset and the time count from the base of the page.
#[derive(Clone, Copy, Debug)]
struct Entry {
    id: MessageId,
    offset: u32,
    time_ms: u32,
}

#[derive(Clone, Copy, Debug, Default)]
struct Slot {
    /// Some bits of the hash, or 0 in a free slot.
    tag: u16,
    position: u16,
}

impl IdPage {
    pub(super) fn new(base: Remembered) -> Self {
        Self {
            base,
            entries: Vec::new(),
            start: 0,
            slots: vec![Slot::default(); 2],
            used_slots: 0,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len() - self.start
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.entries.capacity() * size_of::<Entry>() + self.slots.capacity() * size_of::<Slot>()
    }

    /// The IDs after the first `skipped` ones, oldest first.
    pub(super) fn iter(
        &self,
        skipped: usize,
    ) -> impl DoubleEndedIterator<Item = (MessageId, Remembered)> {
        let entries = self.entries[self.start + skipped..].iter();
        entries.map(|entry| (entry.id, self.record_of(entry)))
    }

    /// The length of the prefix whose records satisfy `is_before`.
    pub(super) fn count_while(&self, is_before: impl Fn(Remembered) -> bool) -> usize {
        self.entries[self.start..].partition_point(|entry| is_before(self.record_of(entry)))
    }

    /// The newest record with this ID. Replicas may differ in the older ones.
    pub(super) fn find(&self, id: MessageId, hash: u64) -> Option<Remembered> {
        let slots = self.slots.as_slice();
        let mask = slots.len() - 1;
        let tag = tag_of(hash);
        let mut at = hash as usize & mask;
        let mut newest = None;
        while slots[at].tag != 0 {
            let position = slots[at].position as usize;
            if slots[at].tag == tag
                && position >= self.start
                && let Some(entry) = self.entries.get(position)
                && entry.id == id
            {
                newest = newest.max(Some(position));
            }
            at = (at + 1) & mask;
        }
        newest.map(|position| self.record_of(&self.entries[position]))
    }

    /// Returns false if the ID needs a new page.
    pub(super) fn push(&mut self, id: MessageId, record: Remembered, hasher: &RandomState) -> bool {
        let offset = i128::from(record.offset.get()) - i128::from(self.base.offset.get());
        let time_ms = i128::from(record.appended_at.as_millis())
            - i128::from(self.base.appended_at.as_millis());
        let (Ok(offset), Ok(time_ms)) = (u32::try_from(offset), u32::try_from(time_ms)) else {
            return false;
        };
        if self.used_slots == PAGE_IDS_MAX {
            return false;
        }
        let position = self.entries.len();
        if position == self.entries.capacity() {
            self.entries
                .reserve_exact((position / 4 + 1).min(PAGE_IDS_MAX - position));
        }
        self.entries.push(Entry {
            id,
            offset,
            time_ms,
        });
        if 2 * self.used_slots < self.slots.len() {
            self.index(position, hasher);
        } else {
            self.rebuild(hasher);
        }
        true
    }

    /// Removes the ID that `nth` others precede.
    pub(super) fn remove(&mut self, nth: usize) {
        let position = self.start + nth;
        self.entries.remove(position);
        for slot in &mut self.slots {
            slot.position -= u16::from(usize::from(slot.position) > position);
        }
    }

    pub(super) fn remove_oldest(&mut self, count: usize, hasher: &RandomState) {
        self.start += count;
        if 2 * self.start > self.len() {
            self.rebuild(hasher);
        }
    }

    /// Frees the memory of removed IDs.
    pub(super) fn rebuild(&mut self, hasher: &RandomState) {
        self.entries.drain(..self.start);
        self.entries.shrink_to_fit();
        self.start = 0;
        // Without some room, a page of constant size could be rebuilt for each ID.
        let count = self.entries.len();
        let capacity = (count + count / 8).next_power_of_two().min(PAGE_IDS_MAX);
        self.slots = vec![Slot::default(); 2 * capacity];
        self.used_slots = 0;
        for position in 0..count {
            self.index(position, hasher);
        }
    }

    fn index(&mut self, position: usize, hasher: &RandomState) {
        let hash = hasher.hash_one(self.entries[position].id);
        let mask = self.slots.len() - 1;
        let mut at = hash as usize & mask;
        while self.slots[at].tag != 0 {
            at = (at + 1) & mask;
        }
        self.slots[at] = Slot {
            tag: tag_of(hash),
            position: position as u16,
        };
        self.used_slots += 1;
    }

    fn record_of(&self, entry: &Entry) -> Remembered {
        Remembered {
            offset: self.base.offset.advance(entry.offset.into()),
            appended_at: Timestamp::from_millis(
                self.base.appended_at.as_millis() + i64::from(entry.time_ms),
            ),
        }
    }
}

const fn tag_of(hash: u64) -> u16 {
    (hash >> 48) as u16 | 1
}
