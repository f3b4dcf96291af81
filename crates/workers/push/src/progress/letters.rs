//! Which dead letters were redriven.
//!
//! ```text
//!   offsets   0 1 2 3 4 5 6 7 8 9
//!             r r l l r h r r │        seen = 8; left: 2, 3; held: 5; the others below `seen` were redriven
//! ```
//!
//! A redrive with a filter can leave many messages, so they are stored as ranges.

use std::collections::BTreeMap;
use std::ops::Range;

use flotilla_types::{Offset, PartitionIndex};

/// Offsets as ranges that neither overlap nor touch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Ranges(BTreeMap<Offset, Offset>);

/// What earlier redrives have done with the dead letters of a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Letters {
    /// The next dead letter that no redrive has seen.
    pub(crate) seen: Offset,
    /// Not selected by the filter of a redrive. The next redrive can deliver them.
    pub(crate) left: Ranges,
    /// Redriven too often. Only a forced redrive delivers them.
    pub(crate) held: Ranges,
}

/// The dead letters of a partition that a redrive delivers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Selection {
    /// End offset (exclusive) of the dead letters that the redrive has seen.
    pub(crate) seen: Offset,
    pub(crate) offsets: Ranges,
}

pub(crate) type Selections = BTreeMap<PartitionIndex, Selection>;

impl Ranges {
    #[cfg(test)]
    pub(crate) fn new(range: Range<Offset>) -> Self {
        let mut ranges = Self::default();
        ranges.insert(range);
        ranges
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = Range<Offset>> {
        self.0.iter().map(|(start, end)| *start..*end)
    }

    /// Number of ranges.
    pub(crate) fn range_count(&self) -> usize {
        self.0.len()
    }

    /// Number of offsets.
    pub(crate) fn count(&self) -> u64 {
        self.count_in(Offset::new(0)..Offset::new(u64::MAX))
    }

    pub(crate) fn count_in(&self, within: Range<Offset>) -> u64 {
        let counts = self.iter().map(|range| {
            let (start, end) = (range.start.max(within.start), range.end.min(within.end));
            end.get().saturating_sub(start.get())
        });
        counts.sum()
    }

    pub(crate) fn contains(&self, offset: Offset) -> bool {
        self.next_from(offset) == Some(offset)
    }

    /// The first offset that is not before this one.
    pub(crate) fn next_from(&self, offset: Offset) -> Option<Offset> {
        let before = self.0.range(..=offset).next_back();
        if before.is_some_and(|(_, end)| offset < *end) {
            return Some(offset);
        }
        self.0.range(offset..).next().map(|(start, _)| *start)
    }

    /// End offset (exclusive) of the last range.
    pub(crate) fn end(&self) -> Option<Offset> {
        self.0.last_key_value().map(|(_, end)| *end)
    }

    pub(crate) fn insert(&mut self, range: Range<Offset>) {
        if range.is_empty() {
            return;
        }
        let (mut start, mut end) = (range.start, range.end);
        while let Some((other_start, other_end)) = self.0.range(..=end).next_back() {
            let (other_start, other_end) = (*other_start, *other_end);
            if other_end < start {
                break;
            }
            self.0.remove(&other_start);
            (start, end) = (start.min(other_start), end.max(other_end));
        }
        self.0.insert(start, end);
    }

    pub(crate) fn remove(&mut self, range: Range<Offset>) {
        if range.is_empty() {
            return;
        }
        while let Some((start, end)) = self.0.range(..range.end).next_back() {
            let (start, end) = (*start, *end);
            if end <= range.start {
                break;
            }
            self.0.remove(&start);
            if range.end < end {
                self.0.insert(range.end, end);
            }
            if start < range.start {
                self.0.insert(start, range.start);
            }
        }
    }

    /// The first offsets, up to this number of them.
    pub(crate) fn first(&self, count: u64) -> Self {
        let mut room = count;
        let mut first = Self::default();
        for range in self.iter() {
            let count = range.end.get().saturating_sub(range.start.get()).min(room);
            first.insert(range.start..range.start.advance(count));
            room -= count;
        }
        first
    }
}

impl Default for Letters {
    /// No redrive has seen a dead letter.
    fn default() -> Self {
        Self {
            seen: Offset::new(0),
            left: Ranges::default(),
            held: Ranges::default(),
        }
    }
}

impl Letters {
    /// The offsets that redrives have seen, and have neither left nor held.
    pub(crate) fn taken(&self) -> impl Iterator<Item = Range<Offset>> + use<> {
        let mut kept: Vec<_> = self.left.iter().chain(self.held.iter()).collect();
        kept.sort_by_key(|range| range.start);
        kept.push(self.seen..self.seen);
        let mut start = Offset::ZERO;
        kept.into_iter().filter_map(move |kept| {
            let taken = start..kept.start;
            start = start.max(kept.end);
            (!taken.is_empty()).then_some(taken)
        })
    }

    /// The dead letters from `start` to `end` that a redrive can deliver.
    pub(crate) fn open(&self, start: Offset, end: Offset, is_forced: bool) -> Ranges {
        let mut open = self.left.clone();
        open.insert(self.seen..end);
        if is_forced {
            self.held.iter().for_each(|range| open.insert(range));
        }
        open.remove(Offset::new(0)..start);
        open
    }

    /// Records that a redrive delivers these. The others that it has seen are left.
    pub(crate) fn take(&mut self, selection: &Selection) {
        self.left.insert(self.seen..selection.seen);
        self.seen = self.seen.max(selection.seen);
        for range in selection.offsets.iter() {
            self.left.remove(range.clone());
            self.held.remove(range);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    fn range(start: u64, end: u64) -> Range<Offset> {
        Offset::new(start)..Offset::new(end)
    }

    proptest! {
        #[test]
        fn ranges_are_a_set_of_offsets(
            steps in prop::collection::vec((any::<bool>(), 0_u64..30, 0_u64..30), 0..30),
            at in 0_u64..32,
        ) {
            let (mut ranges, mut offsets) = (Ranges::default(), BTreeSet::new());
            for (is_insert, start, end) in steps {
                if is_insert {
                    ranges.insert(range(start, end));
                    offsets.extend(start..end);
                } else {
                    ranges.remove(range(start, end));
                    offsets.retain(|offset| !(start..end).contains(offset));
                }
            }
            let listed = ranges.iter().flat_map(|range| range.start.get()..range.end.get());
            prop_assert!(listed.eq(offsets.iter().copied()));
            let gaps = ranges.iter().zip(ranges.iter().skip(1));
            prop_assert!(gaps.into_iter().all(|(range, next)| range.end < next.start));
            prop_assert_eq!(ranges.count(), offsets.len() as u64);
            let next = offsets.range(at..).next().copied();
            prop_assert_eq!(ranges.next_from(Offset::new(at)).map(Offset::get), next);
            prop_assert_eq!(ranges.contains(Offset::new(at)), offsets.contains(&at));
            let first = ranges.first(at);
            let listed = first.iter().flat_map(|range| range.start.get()..range.end.get());
            prop_assert!(listed.eq(offsets.into_iter().take(at as usize)));
        }
    }

    #[test]
    fn a_dead_letter_is_open_until_a_redrive_takes_it() {
        let mut letters = Letters::default();
        let open = |letters: &Letters, is_forced| {
            let open = letters.open(Offset::new(1), Offset::new(9), is_forced);
            open.iter().collect::<Vec<_>>()
        };
        assert_eq!(open(&letters, false), [range(1, 9)]);
        letters.take(&Selection {
            seen: Offset::new(6),
            offsets: Ranges::new(range(2, 4)),
        });
        assert_eq!(open(&letters, false), [range(1, 2), range(4, 9)]);
        letters.held.insert(range(2, 3));
        assert_eq!(open(&letters, true), [range(1, 3), range(4, 9)]);
        letters.take(&Selection {
            seen: Offset::new(9),
            offsets: letters.open(Offset::new(1), Offset::new(9), true),
        });
        assert_eq!(open(&letters, true), []);
    }
}
