//! The aborted transactions of a partition replica. All of them are rows, and the latest ones are also in memory.
//!
//! They are not in the image. A replica that installs a checkpoint finds them again when it applies the later markers.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use flotilla_batch::RecordBatch;
use flotilla_state::partition::AbortedTransaction;
use flotilla_storage::{Completion, GroupLog, StorageError};
use flotilla_types::{LogIndex, Offset, ProducerId};
use parking_lot::RwLock;

use crate::blocking::blocking;
use crate::rows::{aborted_keys_after, decode_aborted};

/// Number of aborts that stay in memory when their rows are stored, for readers near the end of the log.
const RECENT_ABORTS: usize = if cfg!(test) { 2 } else { 256 };
const ROWS_AT_A_TIME: usize = if cfg!(test) { 3 } else { 512 };

/// Clones refer to the same aborts.
#[derive(Clone)]
pub(crate) struct Aborts(Arc<Shared>);

struct Shared {
    recent: RwLock<Recent>,
    purges: AtomicU64,
}

struct Recent {
    /// In the order of their markers.
    aborts: VecDeque<AbortedTransaction>,
    /// The aborts that are not in memory concern only records below this offset.
    stored_end: Offset,
}

/// Taken before batches are read. It shows whether the aborts that concern them may have been deleted since.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PurgeCount(u64);

/// The aborted transactions in a range of offsets.
#[derive(Default)]
pub(crate) struct AbortedBatches {
    /// The end offsets, by producer and first offset.
    ends: BTreeMap<(ProducerId, Offset), Offset>,
}

impl Aborts {
    /// `stored_end` is the end of the partition in the saved state.
    pub(super) fn new(stored_end: Offset) -> Self {
        let aborts = VecDeque::new();
        Self(Arc::new(Shared {
            recent: RwLock::new(Recent { aborts, stored_end }),
            purges: AtomicU64::new(0),
        }))
    }

    pub(crate) fn purge_count(&self) -> PurgeCount {
        PurgeCount(self.0.purges.load(Ordering::SeqCst))
    }

    /// The applied aborts that concern these offsets. `None` if the log was purged after `before`: the batches must then be
    /// read again.
    pub(crate) async fn within(
        &self,
        log: &GroupLog,
        offsets: Range<Offset>,
        before: PurgeCount,
    ) -> io::Result<Option<AbortedBatches>> {
        let mut found = AbortedBatches::default();
        // Memory comes first, because an abort leaves it only when its row is stored.
        let stored_end = {
            let recent = self.0.recent.read();
            let aborts = &recent.aborts;
            let first = aborts.partition_point(|one| one.end_offset <= offsets.start);
            found.add_until_decided(aborts.range(first..).copied(), offsets.end);
            recent.stored_end
        };
        if offsets.start < stored_end {
            let log = log.clone();
            let added = blocking(move || found.with_stored(&log, &offsets)).await;
            found = added.map_err(io::Error::other)??;
        }
        Ok((self.purge_count() == before).then_some(found))
    }

    pub(super) fn push(&self, aborted: AbortedTransaction) {
        self.0.recent.write().aborts.push_back(aborted);
    }

    /// Must be called before rows are deleted.
    pub(super) fn note_purge(&self) {
        self.0.purges.fetch_add(1, Ordering::SeqCst);
    }

    /// Frees memory when the rows up to the entry `saved` are stored. `None` if that is not worth a sync.
    pub(super) fn eviction(&self, saved: LogIndex) -> Option<Completion> {
        if self.0.recent.read().aborts.len() <= 2 * RECENT_ABORTS {
            return None;
        }
        let shared = Arc::clone(&self.0);
        Some(Box::new(move |stored: Result<(), StorageError>| {
            let mut recent = shared.recent.write();
            while stored.is_ok()
                && recent.aborts.len() > RECENT_ABORTS
                && let Some(oldest) = recent.aborts.pop_front_if(|one| one.marker <= saved)
            {
                recent.stored_end = recent.stored_end.max(oldest.end_offset);
            }
        }))
    }
}

impl AbortedBatches {
    pub(crate) fn contains(&self, batch: &RecordBatch) -> bool {
        let Some(producer) = batch.producer().filter(|_| batch.is_transactional()) else {
            return false;
        };
        let offset = batch.base_offset();
        let of_producer = (producer.id, Offset::ZERO)..=(producer.id, offset);
        let latest = self.ends.range(of_producer).next_back();
        latest.is_some_and(|(_, end)| offset < *end)
    }

    /// Adds the aborts that concern records below `end`. Returns true if no later abort can.
    fn add_until_decided(
        &mut self,
        aborts: impl Iterator<Item = AbortedTransaction>,
        end: Offset,
    ) -> bool {
        for aborted in aborts {
            if aborted.first_offset < end {
                let key = (aborted.producer, aborted.first_offset);
                self.ends.insert(key, aborted.end_offset);
            }
            if aborted.decided_to >= end {
                return true;
            }
        }
        false
    }

    fn with_stored(mut self, log: &GroupLog, offsets: &Range<Offset>) -> io::Result<Self> {
        let mut keys = aborted_keys_after(offsets.start);
        loop {
            let rows = log.rows(keys.clone(), ROWS_AT_A_TIME);
            let rows = rows.map_err(io::Error::other)?;
            let aborts = rows.iter().map(|(key, value)| decode_aborted(key, value));
            let aborts = aborts.collect::<Option<Vec<_>>>();
            let aborts =
                aborts.ok_or_else(|| io::Error::other("the row of an abort is damaged"))?;
            let is_decided = self.add_until_decided(aborts.into_iter(), offsets.end);
            match rows.last() {
                Some((last, _)) if !is_decided && rows.len() == ROWS_AT_A_TIME => {
                    keys.start.clone_from(last);
                    keys.start.push(0);
                }
                _ => return Ok(self),
            }
        }
    }
}
