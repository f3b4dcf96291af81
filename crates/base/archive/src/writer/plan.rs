//! Decides which part of the saved copy of a partition stays, and where its new records go. It does no I/O.
//!
//! A busy partition gets objects of its own. The few records of a quiet one go into a shared object. Such extents are read from
//! the cluster again and merged, four of a level into one of the next, until they are large or old enough for an own object.

use flotilla_protocol::internal::v1::BatchMark;
use flotilla_protocol::v1;

use crate::index::final_end;
use crate::{Extent, SavedPartition};

/// An extent ends with the read that makes it this large.
pub(super) const EXTENT_BYTES: u64 = if cfg!(test) { 300 } else { 1 << 20 };
/// From this size on, records get an object of their own.
const OWN_OBJECT_BYTES: u64 = 2 * EXTENT_BYTES;
const MERGED_EXTENTS: usize = 4;

/// What is known about the records that were saved before.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Trust {
    /// The cluster may have been put back to older disks since.
    #[default]
    Unchecked,
    Checked,
    Lost,
}

/// Whether the cluster still has the log that was saved.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Continuity {
    Same,
    Different,
    SameIfItHas(BatchMark),
}

/// A partition in the last point and in the cut.
pub(super) struct Change<'a> {
    pub(super) before: &'a SavedPartition,
    pub(super) cut: &'a v1::PartitionCut,
    /// Only the archive of a cluster can have the only copy of records.
    pub(super) is_continuous: bool,
}

/// Where new records go.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Packing {
    /// The number of shared extents that stay. The others are written again.
    pub(super) kept: usize,
    /// The level of the new extents, if they are shared too.
    pub(super) level: Option<u32>,
}

impl Change<'_> {
    pub(super) fn continuity(&self, trust: Trust) -> Continuity {
        let cut = self.cut;
        let Some(earlier) = self.comparable_cut() else {
            return Continuity::Different;
        };
        // A round can have seen a deletion that is later than this cut.
        let has_grown = cut.end_offset >= earlier.end_offset
            && (trust == Trust::Checked || cut.log_start >= earlier.log_start);
        let mark = self.before.last_batch;
        match (
            trust,
            mark.filter(|mark| mark.last_offset >= cut.local_start),
        ) {
            _ if !has_grown => Continuity::Different,
            (Trust::Lost, _) => Continuity::Different,
            (Trust::Checked, _) | (Trust::Unchecked, None) => Continuity::Same,
            (_, Some(mark)) if mark.last_offset >= cut.end_offset => Continuity::Different,
            (_, Some(mark)) => Continuity::SameIfItHas(mark),
        }
    }

    /// The offset up to which the saved records stay.
    pub(super) fn valid_end(&self, is_same_log: bool) -> u64 {
        let cut = self.cut;
        let Some(earlier) = self.comparable_cut() else {
            return 0;
        };
        let open = earlier.open_transactions.iter();
        let ended =
            open.filter(|(producer, first)| cut.open_transactions.get(producer) != Some(first));
        let end = ended
            .map(|(_, first)| *first)
            .fold(earlier.end_offset, u64::min);
        // A lost partition that a recovery has taken from the archive has no other copy, even behind an open transaction.
        let end = if self.is_continuous {
            end.max(cut.local_start.min(earlier.end_offset))
        } else {
            end
        };
        if is_same_log {
            end
        } else if self.is_continuous && cut.local_start > cut.log_start {
            end.min(cut.local_start)
        } else {
            0
        }
    }

    /// What a point has can leave the disks at any moment, so no later point may have less.
    pub(super) fn required_end(&self) -> u64 {
        if self.is_continuous && self.cut.compaction == 0 {
            final_end(self.before)
        } else {
            0
        }
    }

    /// `packed` are the shared extents, which end at `saved_end`. None may be from before `oldest_ms`.
    pub(super) fn packing(&self, packed: &[Extent], saved_end: u64, oldest_ms: i64) -> Packing {
        let packed_bytes: u64 = packed.iter().map(|extent| extent.bytes).sum();
        let is_large = packed_bytes + estimate_bytes(self.cut, saved_end) >= OWN_OBJECT_BYTES;
        let is_old = packed
            .first()
            .is_some_and(|first| first.packed_at_ms < Some(oldest_ms));
        if is_old || is_large || saved_end < self.cut.local_start {
            return Packing {
                kept: 0,
                level: None,
            };
        }
        let mut kept = packed.len();
        let mut level = 0;
        while saved_end < self.cut.end_offset
            && let Some(merged) = packed[..kept].last_chunk::<{ MERGED_EXTENTS - 1 }>()
            && merged.iter().all(|extent| extent.level <= level)
        {
            kept -= merged.len();
            level += 1;
        }
        Packing {
            kept,
            level: Some(level),
        }
    }

    /// `None` if a compaction has replaced the records since.
    fn comparable_cut(&self) -> Option<&v1::PartitionCut> {
        let earlier = self.before.cut.as_ref();
        earlier.filter(|earlier| [0, earlier.compaction].contains(&self.cut.compaction))
    }
}

/// The size of the records from this offset on, if all on the disks have the same size.
pub(super) fn estimate_bytes(cut: &v1::PartitionCut, offset: u64) -> u64 {
    let local = cut.end_offset.saturating_sub(cut.local_start);
    let wanted = cut.end_offset.saturating_sub(offset).min(local);
    (u128::from(cut.local_bytes) * u128::from(wanted) / u128::from(local.max(1))) as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    const MARK: BatchMark = BatchMark {
        last_offset: 99,
        appended_at_ms: 1,
    };

    fn cut(local_start: u64, end_offset: u64) -> v1::PartitionCut {
        v1::PartitionCut {
            local_start,
            end_offset,
            ..Default::default()
        }
    }

    fn saved(cut: v1::PartitionCut) -> SavedPartition {
        SavedPartition {
            cut: Some(cut),
            index: Vec::new(),
            last_batch: Some(MARK),
        }
    }

    fn change<'a>(before: &'a SavedPartition, cut: &'a v1::PartitionCut) -> Change<'a> {
        Change {
            before,
            cut,
            is_continuous: true,
        }
    }

    #[test]
    fn new_writer_checks_the_last_batch_while_the_disks_have_it() {
        let before = saved(cut(0, 100));
        let continuity = |cut| change(&before, &cut).continuity(Trust::Unchecked);
        assert_eq!(continuity(cut(0, 120)), Continuity::SameIfItHas(MARK));
        assert_eq!(continuity(cut(100, 120)), Continuity::Same);
        assert_eq!(continuity(cut(0, 80)), Continuity::Different);
    }

    #[test]
    fn only_copy_stays_when_the_rest_is_copied_again() {
        let before = saved(cut(0, 100));
        assert_eq!(change(&before, &cut(40, 120)).valid_end(false), 40);
        assert_eq!(change(&before, &cut(0, 120)).valid_end(false), 0);
    }

    #[test]
    fn transaction_that_has_ended_is_copied_again() {
        let mut open = cut(0, 100);
        open.open_transactions = [(1, 30), (2, 60)].into();
        let mut later = cut(0, 120);
        later.open_transactions = [(1, 30)].into();
        assert_eq!(change(&saved(open), &later).valid_end(true), 60);
    }

    #[test]
    fn shared_extents_are_merged_by_level_until_they_are_old() {
        let packed = [1, 1, 1, 0, 0, 0].map(|level| Extent {
            level,
            packed_at_ms: Some(10),
            ..Extent::default()
        });
        let before = saved(cut(0, 100));
        let packing = |count, end, oldest_ms| {
            let Packing { kept, level } =
                change(&before, &cut(0, end)).packing(&packed[..count], 100, oldest_ms);
            (kept, level)
        };
        assert_eq!(packing(5, 101, 0), (5, Some(0)));
        assert_eq!(packing(6, 101, 0), (0, Some(2)));
        assert_eq!(packing(6, 100, 0), (6, Some(0)));
        assert_eq!(packing(6, 100, 11), (0, None));
    }
}
