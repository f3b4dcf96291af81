//! The shared segments of the node, and how much of each is still needed. It is in memory only, and is computed at startup.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::health::usage::Usage;
use crate::pieces::Piece;
use crate::retention::RunClass;
use crate::tables::EntryFamily;
use crate::tables::keys::SegmentId;

/// RocksDB copies the list of all files of a column family whenever one is added or deleted.
const FAMILY_FILES_MAX: usize = 256;

#[derive(Debug, Default)]
pub(crate) struct Catalog {
    segments: BTreeMap<SegmentId, SharedSegment>,
    /// The segments in which nothing is needed.
    dead: BTreeSet<SegmentId>,
    family_files: BTreeMap<u16, usize>,
    next_number: u64,
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SharedSegment {
    pub(crate) class: RunClass,
    pub(crate) file_bytes: u64,
    /// The size of all entries, without the framing of the file.
    pub(crate) entry_bytes: u64,
    /// The size of the pieces that refer to the file.
    pub(crate) live_bytes: u64,
    /// The size of the pieces of groups that were removed or reset. Unlike a purge, that says nothing about the rest of the file.
    pub(crate) abandoned_bytes: u64,
    pub(crate) awaits_erasure: bool,
    /// When the file last lost a piece.
    pub(crate) changed_at: Duration,
    /// An attempt to rewrite the file is not repeated before this time.
    pub(crate) retry_at: Duration,
}

impl Catalog {
    /// A new id, in the first column family that has room.
    pub(crate) fn allocate(&mut self) -> SegmentId {
        let has_room = |family: &u16| self.family_files.get(family) < Some(&FAMILY_FILES_MAX);
        let family = (0..u16::MAX).find(has_room).unwrap_or(u16::MAX);
        let id = SegmentId::new(self.next_number, family);
        self.reserve(id);
        id
    }

    /// Allocates no further id in this column family until the next start.
    pub(crate) fn avoid_family(&mut self, family: u16) {
        *self.family_files.entry(family).or_default() += FAMILY_FILES_MAX;
    }

    /// Ensures that this id is not allocated again.
    pub(crate) fn reserve(&mut self, id: SegmentId) {
        self.next_number = self.next_number.max(id.number() + 1);
    }

    /// Adds a segment, which is dead until a piece in it is retained.
    pub(crate) fn insert(&mut self, id: SegmentId, segment: SharedSegment) {
        self.reserve(id);
        *self.family_files.entry(id.family()).or_default() += 1;
        self.segments.insert(id, segment);
        self.dead.insert(id);
    }

    pub(crate) fn remove(&mut self, id: SegmentId) {
        self.dead.remove(&id);
        if self.segments.remove(&id).is_some() {
            self.family_files
                .entry(id.family())
                .and_modify(|count| *count -= 1);
        }
    }

    pub(crate) fn get_mut(&mut self, id: SegmentId) -> &mut SharedSegment {
        let segment = self.segments.get_mut(&id);
        segment.expect("a segment stays in the catalog while it is in use")
    }

    /// Counts a piece as needed, if it is in a shared segment.
    pub(crate) fn retain(&mut self, piece: &Piece) {
        if let EntryFamily::Shared(id) = piece.family {
            self.get_mut(id).live_bytes += piece.bytes;
            self.dead.remove(&id);
        }
    }

    /// Called when retained pieces are not needed any more, even after a crash.
    pub(crate) fn release(&mut self, pieces: &[Piece], now: Duration) {
        for (id, bytes) in shared_bytes(pieces) {
            let segment = self.get_mut(id);
            let rest = segment.live_bytes.checked_sub(bytes);
            segment.live_bytes = rest.expect("a piece is released once");
            segment.changed_at = now;
            if segment.live_bytes == 0 {
                self.dead.insert(id);
            }
        }
    }

    /// Like [`Self::release`], for a group that was removed or reset.
    pub(crate) fn abandon(&mut self, pieces: &[Piece], now: Duration) {
        self.release(pieces, now);
        for (id, bytes) in shared_bytes(pieces) {
            self.get_mut(id).abandoned_bytes += bytes;
        }
    }

    pub(crate) fn dead(&self) -> impl Iterator<Item = SegmentId> {
        self.dead.iter().copied()
    }

    /// Oldest first.
    pub(crate) fn segments(&self) -> impl Iterator<Item = (SegmentId, &SharedSegment)> + Clone {
        self.segments.iter().map(|(id, segment)| (*id, segment))
    }

    /// Marks every segment that has a deleted entry.
    pub(crate) fn begin_erasure(&mut self) {
        for segment in self.segments.values_mut() {
            segment.awaits_erasure = segment.live_bytes < segment.entry_bytes;
        }
    }

    pub(crate) fn awaits_erasure(&self) -> bool {
        self.segments.values().any(|segment| segment.awaits_erasure)
    }

    pub(crate) fn add_to(&self, usage: &mut Usage) {
        usage.segment_count += self.segments.len() as u64;
        for segment in self.segments.values() {
            usage.segment_bytes += segment.file_bytes;
            usage.segment_dead_bytes += segment.dead_file_bytes();
        }
    }
}

impl SharedSegment {
    /// The space that a rewrite would free.
    pub(crate) fn dead_file_bytes(&self) -> u64 {
        let dead_bytes = self.entry_bytes.saturating_sub(self.live_bytes);
        self.file_bytes.saturating_mul(dead_bytes) / self.entry_bytes.max(1)
    }

    /// The space that a rewrite would need.
    pub(crate) fn live_file_bytes(&self) -> u64 {
        self.file_bytes - self.dead_file_bytes()
    }
}

fn shared_bytes(pieces: &[Piece]) -> impl Iterator<Item = (SegmentId, u64)> {
    pieces.iter().filter_map(|piece| match piece.family {
        EntryFamily::Shared(id) => Some((id, piece.bytes)),
        EntryFamily::Segments | EntryFamily::Leftovers => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn families_are_filled_in_order_and_their_gaps_are_used_again() {
        let mut catalog = Catalog::default();
        let mut ids = Vec::new();
        for _ in 0..=FAMILY_FILES_MAX {
            let id = catalog.allocate();
            catalog.insert(id, SharedSegment::default());
            ids.push(id);
        }
        let last = ids.pop().unwrap();
        assert!(ids.iter().all(|id| id.family() == 0));
        assert_eq!(last.family(), 1);
        catalog.remove(ids[7]);
        let next = catalog.allocate();
        assert_eq!(next.family(), 0);
        assert!(next > last);
    }
}
