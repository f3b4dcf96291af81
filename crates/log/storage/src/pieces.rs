//! Where the sealed entries of one group are. A large partition has many thousand pieces, so the usual operations do not visit all.

use std::collections::VecDeque;
use std::ops::Range;

use flotilla_types::LogIndex;

use crate::health::usage::Usage;
use crate::tables::EntryFamily;

/// Consecutive entries in one location.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Piece {
    pub(crate) first: LogIndex,
    pub(crate) last: LogIndex,
    pub(crate) bytes: u64,
    pub(crate) family: EntryFamily,
    /// The piece ends a checkpoint interval, so nothing is added to it.
    pub(crate) closed: bool,
}

impl Piece {
    /// The part from one of its entries on. Its size is an estimate, and never zero.
    pub(crate) const fn starting_at(self, first: LogIndex) -> Self {
        let end = self.last.get() + 1;
        let bytes = self
            .bytes
            .saturating_mul(end - first.get())
            .div_ceil(end - self.first.get());
        Self {
            first,
            bytes,
            ..self
        }
    }
}

/// In order, and without gaps above the purge point.
#[derive(Debug, Default)]
pub(crate) struct Pieces {
    list: VecDeque<Piece>,
    segments: Total,
    leftovers: Total,
    shared: Total,
}

#[derive(Debug, Default)]
struct Total {
    count: u64,
    bytes: u64,
}

impl Pieces {
    pub(crate) fn first(&self) -> Option<Piece> {
        self.list.front().copied()
    }

    pub(crate) fn last(&self) -> Option<Piece> {
        self.list.back().copied()
    }

    /// The piece that contains an entry.
    pub(crate) fn at(&self, index: LogIndex) -> Option<Piece> {
        self.list
            .range(self.overlapping(index, index))
            .next()
            .copied()
    }

    /// The pieces that end at or before `last`.
    pub(crate) fn through(&self, last: LogIndex) -> impl DoubleEndedIterator<Item = Piece> {
        self.list.range(..self.count_through(last)).copied()
    }

    /// Adds a piece, and returns those that it overlaps and so replaces.
    pub(crate) fn put(&mut self, piece: Piece) -> Vec<Piece> {
        let positions = self.overlapping(piece.first, piece.last);
        let replaced = self.remove(positions.clone());
        if self.list.len() == self.list.capacity() {
            // These lists are a large part of the memory of an old node, so they do not double.
            self.list.reserve_exact(self.list.len() / 8 + 1);
        }
        self.list.insert(positions.start, piece);
        let total = self.total_of(&piece);
        total.count += 1;
        total.bytes += piece.bytes;
        replaced
    }

    /// Returns what was removed. Only a piece in a shared segment can be cut, because the others are known by their first entry.
    pub(crate) fn remove_through(&mut self, last: LogIndex) -> Vec<Piece> {
        let mut removed = self.remove(0..self.count_through(last));
        if let Some(piece) = self.at(last)
            && matches!(piece.family, EntryFamily::Shared(_))
        {
            let rest = piece.starting_at(last.next());
            self.put(rest);
            removed.push(Piece {
                last,
                bytes: piece.bytes - rest.bytes,
                ..piece
            });
        }
        self.list.shrink_to(2 * self.list.len());
        removed
    }

    pub(crate) fn remove_all(&mut self) -> Vec<Piece> {
        std::mem::take(self).list.into()
    }

    pub(crate) const fn bytes(&self) -> u64 {
        self.segments.bytes + self.leftovers.bytes + self.shared.bytes
    }

    /// The size of these entries, if all entries of a piece had the same size.
    pub(crate) fn bytes_in(&self, range: Range<LogIndex>) -> u64 {
        if range.is_empty() {
            return 0;
        }
        let share = |piece: &Piece| {
            let count = piece.last.next().get() - piece.first.get();
            let start = piece.first.max(range.start).get();
            let end = piece.last.next().min(range.end).get();
            piece.bytes.saturating_mul(end - start) / count
        };
        self.list
            .range(self.overlapping(range.start, range.end))
            .map(share)
            .sum()
    }

    /// Shared segments are counted by their catalog.
    pub(crate) const fn add_to(&self, usage: &mut Usage) {
        usage.segment_count += self.segments.count;
        usage.segment_bytes += self.segments.bytes;
        usage.leftover_bytes += self.leftovers.bytes;
        usage.run_count += self.segments.count + self.leftovers.count + self.shared.count;
    }

    fn count_through(&self, last: LogIndex) -> usize {
        self.list.partition_point(|piece| piece.last <= last)
    }

    fn overlapping(&self, first: LogIndex, last: LogIndex) -> Range<usize> {
        let start = self.list.partition_point(|piece| piece.last < first);
        start..self.list.partition_point(|piece| piece.first <= last)
    }

    fn remove(&mut self, positions: Range<usize>) -> Vec<Piece> {
        let removed: Vec<_> = self.list.drain(positions).collect();
        for piece in &removed {
            let total = self.total_of(piece);
            total.count -= 1;
            total.bytes -= piece.bytes;
        }
        removed
    }

    const fn total_of(&mut self, piece: &Piece) -> &mut Total {
        match piece.family {
            EntryFamily::Segments => &mut self.segments,
            EntryFamily::Leftovers => &mut self.leftovers,
            EntryFamily::Shared(_) => &mut self.shared,
        }
    }
}
