//! The message IDs of recent records, so that no message is stored twice.
//!
//! The caller determines how long an ID is remembered, because this is a setting of the topic. The commands of the
//! leader contain it.

use std::collections::VecDeque;
use std::hash::{BuildHasher, RandomState};
use std::ops::Range;

use flotilla_types::{MessageId, Offset, Timestamp};

use super::changed_rows::ChangedRows;
use super::id_page::IdPage;
pub(super) use super::id_page::Remembered;

/// The IDs of this many offsets are saved in one row. It is part of the stored format.
const ROW_OFFSETS: u64 = 32;

/// A record with a message ID, and its position in the batch, from 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IdentifiedRecord {
    pub position: u32,
    pub id: MessageId,
}

/// A record of a batch whose message ID is already stored, and the offset of the stored record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KnownRecord {
    pub position: u32,
    pub offset: Offset,
}

/// The message IDs, each with the record that has it. Later IDs have greater offsets, and no earlier times.
#[derive(Clone, Debug, Default)]
pub(super) struct MessageIds {
    /// Oldest first. None is empty.
    pages: VecDeque<IdPage>,
    hasher: RandomState,
    /// How long IDs are remembered according to the last command that has said so, in milliseconds.
    pub(super) window_ms: u32,
    pub(super) changed: ChangedRows,
}

impl MessageIds {
    pub(super) fn len(&self) -> usize {
        self.pages.iter().map(IdPage::len).sum()
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.pages.iter().map(IdPage::memory_bytes).sum()
    }

    /// The offset of the record with this ID, if it was appended at `oldest` or later.
    pub(super) fn find(&self, id: MessageId, oldest: Timestamp) -> Option<Offset> {
        self.find_in_pages(0, id, oldest)
    }

    /// Whether one of these IDs belongs to a record from `start` on that was appended at `oldest` or later.
    pub(super) fn contains_any(
        &self,
        records: &[IdentifiedRecord],
        start: Offset,
        oldest: Timestamp,
    ) -> bool {
        let first_page = self.page_of(start);
        records
            .iter()
            .any(|record| self.find_in_pages(first_page, record.id, oldest) >= Some(start))
    }

    /// The number of IDs that were appended at `oldest` or later.
    pub(super) fn count_since(&self, oldest: Timestamp) -> usize {
        let pages = self.pages.iter();
        let expired = pages.map(|page| page.count_while(|record| record.appended_at < oldest));
        self.len() - expired.take_while(|count| *count > 0).sum::<usize>()
    }

    /// Oldest first.
    pub(super) fn iter(&self) -> impl DoubleEndedIterator<Item = (MessageId, Remembered)> {
        self.pages.iter().flat_map(|page| page.iter(0))
    }

    pub(super) fn within(
        &self,
        offsets: Range<Offset>,
    ) -> impl Iterator<Item = (MessageId, Remembered)> {
        let Range { start, end } = offsets;
        self.pages
            .range(self.page_of(start)..)
            .flat_map(move |page| page.iter(page.count_while(|record| record.offset < start)))
            .take_while(move |(_, record)| record.offset < end)
    }

    pub(super) fn in_row(&self, row: u64) -> impl Iterator<Item = (MessageId, Remembered)> {
        let start = Offset::new(row * ROW_OFFSETS);
        self.within(start..start.advance(ROW_OFFSETS))
    }

    pub(super) fn mark_all_changed(&mut self) {
        let ids = self.pages.iter().flat_map(|page| page.iter(0));
        self.changed
            .mark_all(ids.map(|(_, record)| row_of(record.offset)));
    }

    pub(super) fn replace_with(&mut self, other: &Self) {
        self.mark_all_changed();
        self.pages.clear();
        self.window_ms = other.window_ms;
        for (id, record) in other.iter() {
            self.remember(id, record);
        }
    }

    /// Replaces append times after `now`.
    pub(super) fn set_clock(&mut self, now: Timestamp) {
        let unchanged = self.pages.partition_point(|page| {
            page.count_while(|record| record.appended_at <= now) == page.len()
        });
        for page in self.pages.split_off(unchanged) {
            for (id, mut record) in page.iter(0) {
                record.appended_at = now.min(record.appended_at);
                self.remember(id, record);
            }
        }
    }

    /// The append times must not decrease from call to call, except after [`set_clock`](Self::set_clock).
    pub(super) fn remember(&mut self, id: MessageId, record: Remembered) {
        self.changed.mark(row_of(record.offset));
        while !self
            .pages
            .back_mut()
            .is_some_and(|page| page.push(id, record, &self.hasher))
        {
            self.pages.push_back(IdPage::new(record));
        }
    }

    /// Removes the ID of the record at this offset, if it has one.
    pub(super) fn forget(&mut self, offset: Offset) {
        let at = self.page_of(offset);
        let Some(page) = self.pages.get_mut(at) else {
            return;
        };
        let nth = page.count_while(|record| record.offset < offset);
        if nth == page.count_while(|record| record.offset <= offset) {
            return;
        }
        page.remove(nth);
        if page.len() == 0 {
            self.pages.remove(at);
        }
        self.changed.mark(row_of(offset));
    }

    /// Removes the IDs that have expired at `now`.
    pub(super) fn forget_expired(&mut self, now: Timestamp) {
        let oldest = now.minus_millis(self.window_ms.into());
        while let Some(page) = self.pages.front_mut() {
            let count = page.count_while(|record| record.appended_at < oldest);
            let expired = page.iter(0).take(count);
            self.changed
                .mark_all(expired.map(|(_, record)| row_of(record.offset)));
            if count < page.len() {
                page.remove_oldest(count, &self.hasher);
                return;
            }
            self.pages.pop_front();
        }
    }

    /// Frees the memory that expired IDs still take.
    pub(super) fn shrink(&mut self) {
        if let Some(page) = self.pages.front_mut() {
            page.rebuild(&self.hasher);
        }
    }

    /// The first page with a record at `offset` or later.
    fn page_of(&self, offset: Offset) -> usize {
        self.pages.partition_point(|page| {
            page.iter(0)
                .next_back()
                .is_some_and(|(_, last)| last.offset < offset)
        })
    }

    fn find_in_pages(&self, first: usize, id: MessageId, oldest: Timestamp) -> Option<Offset> {
        let hash = self.hasher.hash_one(id);
        let known = self
            .pages
            .range(first..)
            .rev()
            .find_map(|page| page.find(id, hash))?;
        (known.appended_at >= oldest).then_some(known.offset)
    }
}

impl PartialEq for MessageIds {
    fn eq(&self, other: &Self) -> bool {
        self.window_ms == other.window_ms && self.iter().eq(other.iter())
    }
}

impl Eq for MessageIds {}

const fn row_of(offset: Offset) -> u64 {
    offset.get() / ROW_OFFSETS
}
