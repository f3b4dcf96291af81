//! One pass of the scrub: the full files of the journal, then the segments and leftovers of each group.
//!
//! Its end is fixed when it begins, so it ends even if the node stores data faster than the scrub reads.

use std::collections::VecDeque;

use flotilla_types::LogIndex;

use crate::engine::Engine;
use crate::error::StorageError;
use crate::journal::FileCheck;
use crate::read::{self, Amount};
use crate::tables::values::{ScrubPosition, UnreadEntries};

/// Maximum bytes that are read of a group at a time.
const CHUNK_BYTES: usize = 256 << 10;

/// What the pass has yet to read.
pub(super) struct Pass {
    journal: Option<FileCheck>,
    /// Sorted by group.
    groups: VecDeque<UnreadEntries>,
}

impl Pass {
    pub(super) fn begin(engine: &Engine) -> Self {
        Self::resume(engine, ScrubPosition::Journal { next_file: 0 })
    }

    pub(super) fn resume(engine: &Engine, position: ScrubPosition) -> Self {
        let mut groups = sealed_entries(engine);
        let journal = match position {
            ScrubPosition::Journal { next_file } => Some(engine.journal.begin_check(next_file)),
            ScrubPosition::Group(current) => {
                groups.retain(|unread| unread.group > current.group);
                groups.push_front(current);
                None
            }
        };
        Self { journal, groups }
    }

    /// `None` if nothing is left.
    pub(super) fn position(&self) -> Option<ScrubPosition> {
        match &self.journal {
            Some(check) => Some(ScrubPosition::Journal {
                next_file: check.next_file(),
            }),
            None => self.groups.front().copied().map(ScrubPosition::Group),
        }
    }

    /// Checks the next part and returns its bytes, or `None` at the end. After an error, the next call tries the same part.
    pub(super) fn advance(&mut self, engine: &Engine) -> Result<Option<u64>, StorageError> {
        if let Some(check) = &mut self.journal {
            if let Some(bytes) = engine.journal.check_next(check)? {
                return Ok(Some(bytes));
            }
            self.journal = None;
        }
        while let Some(unread) = self.groups.front_mut() {
            if let Some(bytes) = read_chunk(engine, unread)? {
                return Ok(Some(bytes));
            }
            self.groups.pop_front();
        }
        Ok(None)
    }
}

fn sealed_entries(engine: &Engine) -> VecDeque<UnreadEntries> {
    let entries_of = |group| {
        Some(UnreadEntries {
            group,
            next: LogIndex::new(0),
            last: engine.sealed_log(group)?.last_sealed()?,
        })
    };
    let groups = engine.group_ids().into_iter();
    groups.filter_map(entries_of).collect()
}

/// Returns the bytes that were read, or `None` if the group is finished. It may have been purged, reset or removed by now.
fn read_chunk(engine: &Engine, unread: &mut UnreadEntries) -> Result<Option<u64>, StorageError> {
    let log = engine.sealed_log(unread.group);
    let Some(log) = log.filter(|log| log.missing().is_none()) else {
        return Ok(None);
    };
    let purged = log.purged().map(|purged| purged.index.next());
    let (Some(start), Some(last)) = (log.first_sealed().max(purged), log.last_sealed()) else {
        return Ok(None);
    };
    let range = start.max(unread.next)..last.min(unread.last).next();
    if range.is_empty() {
        return Ok(None);
    }
    let first = range.start;
    let entries = match read::read(engine, &log, range, Amount::AtMost(CHUNK_BYTES)) {
        Ok(entries) => entries,
        // The damage is already reported. The whole replica is rebuilt, so the rest of it need not be read.
        Err(StorageError::DamagedEntry { .. } | StorageError::MissingEntry { .. }) => {
            return Ok(None);
        }
        Err(error) => return Err(error),
    };
    // There is no entry if the first one has just been purged. The later ones must still be read.
    unread.next = entries.last().map_or(first, |entry| entry.id.index).next();
    let bytes = entries.iter().map(|entry| entry.payload.len() as u64);
    Ok(Some(bytes.sum()))
}
