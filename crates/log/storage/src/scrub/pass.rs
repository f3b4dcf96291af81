//! One pass of the scrub: the full files of the journal, then the segments and leftovers of each group.
//!
//! Its end is fixed when it begins, so it ends even if the node stores data faster than the scrub reads.

use std::collections::VecDeque;

use flotilla_types::{LogIndex, RaftGroupId};

use crate::engine::Engine;
use crate::error::StorageError;
use crate::journal::FileCheck;
use crate::read::{self, Amount};
use crate::tables::values::{ScrubPosition, UnreadEntries};

/// Maximum bytes that are read of a group at a time.
const CHUNK_BYTES: usize = 256 << 10;
/// After this many failed reads in a row, the rest of a group is skipped, so that it cannot keep the scrub from all others.
const ATTEMPTS_MAX: u32 = 6;

/// What the pass has yet to read.
pub(super) struct Pass {
    journal: Option<FileCheck>,
    /// Sorted by group.
    groups: VecDeque<UnreadEntries>,
    failed_attempts: u32,
}

impl Pass {
    pub(super) fn begin(engine: &Engine) -> Self {
        let pass = Self::resume(engine, ScrubPosition::Journal { next_file: 0 });
        let mut skipped = engine.scrub.skipped.lock();
        skipped.retain(|group| pass.groups.iter().any(|unread| unread.group == *group));
        pass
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
        Self {
            journal,
            groups,
            failed_attempts: 0,
        }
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

    /// Checks the next part and returns its bytes, or `None` at the end.
    pub(super) fn advance(&mut self, engine: &Engine) -> Result<Option<u64>, StorageError> {
        if let Some(check) = &mut self.journal {
            if let Some(bytes) = engine.journal.check_next(check)? {
                return Ok(Some(bytes));
            }
            self.journal = None;
        }
        while let Some(unread) = self.groups.front_mut() {
            let group = unread.group;
            let bytes =
                read_chunk(engine, unread).inspect_err(|_| self.on_failed_read(engine, group))?;
            self.failed_attempts = 0;
            if bytes.is_some() {
                return Ok(bytes);
            }
            engine.scrub.skipped.lock().remove(&group);
            self.groups.pop_front();
        }
        Ok(None)
    }

    fn on_failed_read(&mut self, engine: &Engine, group: RaftGroupId) {
        self.failed_attempts += 1;
        if self.failed_attempts == ATTEMPTS_MAX {
            engine.scrub.skipped.lock().insert(group);
            self.groups.pop_front();
            self.failed_attempts = 0;
        }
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
        // The damage is already reported. The whole replica is rebuilt or rewritten, so the rest of it need not be read.
        Err(error) if error.damaged_entry().is_some() => return Ok(None),
        Err(error) => return Err(error),
    };
    // There is no entry if the first one has just been purged. The later ones must still be read.
    unread.next = entries.last().map_or(first, |entry| entry.id.index).next();
    let bytes = entries.iter().map(|entry| entry.payload.len() as u64);
    Ok(Some(bytes.sum()))
}
