//! Frees journal space when the journal exceeds its limit. The entries in its oldest files are sealed, even if
//! their runs are small.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use flotilla_types::RaftGroupId;

use crate::error::StorageError;
use crate::sealed::SealedLog;
use crate::sealer::Sealer;
use crate::sealer::run::{Demand, Gathered};
use crate::sealer_queue::SealerTask;
use crate::tables::LEFTOVERS_MEMTABLE_BYTES;

/// Bytes of small runs that become durable together. A flush syncs four files, so a batch should be large, but it
/// should fit into one memtable.
const BATCH_BYTES: u64 = LEFTOVERS_MEMTABLE_BYTES as u64 / 4 * 3;
/// Bytes that may be copied forward to release one journal file while the journal is within its limit.
const COPY_BYTES_MAX: u64 = 256 << 10;
/// Pause if nothing in the journal can be sealed.
const NO_ROOM_RETRY_DELAY: Duration = Duration::from_secs(1);

impl Sealer {
    /// Seals runs from the oldest files until the journal is within its limit. One step writes at most one segment
    /// or one batch of leftovers.
    pub(crate) fn make_room(&mut self) -> Result<bool, StorageError> {
        let now = self.engine.clock.now();
        if self.no_room_until.is_some_and(|until| now < until) {
            return Ok(false);
        }
        self.no_room_until = None;
        if self.engine.sealer_queue.is_waiting(SealerTask::MakeRoom) {
            self.asked_for_room = false;
            self.made_room |= self.seal_pressed()?;
            if !self.engine.sealer_queue.is_waiting(SealerTask::MakeRoom) && !self.made_room {
                self.give_up_until(now + NO_ROOM_RETRY_DELAY);
            }
            return Ok(true);
        }
        if self.asked_for_room || !self.is_over_budget() {
            return Ok(false);
        }
        self.made_room = false;
        let logs = self.logs_in_oldest_files();
        self.asked_for_room = self.engine.ask_after_sync(SealerTask::MakeRoom, logs);
        if !self.asked_for_room {
            self.give_up_until(now + NO_ROOM_RETRY_DELAY);
        }
        Ok(self.asked_for_room)
    }

    /// Called when nothing in the full files can be sealed. Then the only remaining option is to copy the entries
    /// forward.
    fn give_up_until(&mut self, time: Duration) {
        self.no_room_until = Some(time);
        self.may_release = true;
    }

    fn seal_pressed(&mut self) -> Result<bool, StorageError> {
        let engine = Arc::clone(&self.engine);
        let mut again = Vec::new();
        let mut outcome = Ok(false);
        while outcome.is_ok()
            && self.batch.bytes() < BATCH_BYTES
            && let Some(id) = engine.sealer_queue.take_one(SealerTask::MakeRoom)
        {
            let Some(log) = engine.sealed_log(id) else {
                continue;
            };
            match self.gather(&log, Demand::Room) {
                Ok(None) => {}
                Ok(Some(Gathered::Small(run))) => {
                    again.push(id);
                    outcome = self.add_leftovers(&log, &run).map(|()| true);
                }
                Ok(Some(Gathered::Large(run))) => {
                    again.push(id);
                    outcome = self.write_segment(&log, run).map(|()| true);
                    break;
                }
                Err(error) => {
                    again.push(id);
                    outcome = Err(error);
                }
            }
        }
        let sealed = outcome.and_then(|sealed| self.finish_leftovers().map(|()| sealed));
        // After a boundary or a failure, there is more work for these groups.
        for id in again {
            engine.sealer_queue.ask(SealerTask::MakeRoom, id);
        }
        sealed
    }

    /// The groups that can release entries, from as many of the oldest files as necessary to get well below the
    /// limit. Files in which nothing can be sealed are skipped.
    fn logs_in_oldest_files(&self) -> Vec<Arc<SealedLog>> {
        let mut excess = self.engine.config.journal_bytes_max / 4;
        let mut found = BTreeMap::new();
        for file in self
            .engine
            .journal
            .files()
            .into_iter()
            .filter(|file| file.full)
        {
            let ids = file.groups.iter().map(|(id, _, _)| *id);
            let logs: Vec<_> = ids.filter_map(|id| self.log_that_can_seal(id)).collect();
            if logs.is_empty() {
                continue;
            }
            found.extend(logs.into_iter().map(|log| (log.group, log)));
            excess = excess.saturating_sub(file.bytes);
            if excess == 0 {
                break;
            }
        }
        found.into_values().collect()
    }

    fn log_that_can_seal(&self, id: RaftGroupId) -> Option<Arc<SealedLog>> {
        let log = self.engine.sealed_log(id)?;
        let (first, _) = self.engine.journal.group_range(id)?;
        let (_, applied) = log.applied()?;
        (applied >= first.index).then_some(log)
    }

    fn is_over_budget(&self) -> bool {
        let (journal, config) = (&self.engine.journal, &self.engine.config);
        journal.bytes() > config.journal_bytes_max
            || journal.index_bytes() > config.journal_index_bytes_max
    }

    /// The number of bytes that may be copied forward to release a file. Normally it is small, because entries that
    /// can be sealed soon should not be written twice. If nothing more can be sealed and the journal is far over
    /// its limit, one group must not prevent the release of all files after its oldest entry. In this case even
    /// full files are copied, as long as this frees more space than it uses.
    pub(crate) fn copy_bytes_max(&self) -> u64 {
        let (journal, config) = (&self.engine.journal, &self.engine.config);
        let file_bytes = config.journal_file_bytes;
        let bytes = journal.bytes();
        if self.no_room_until.is_none() || bytes <= config.journal_bytes_max / 2 * 3 {
            COPY_BYTES_MAX.min(file_bytes / 16)
        } else if journal.entry_bytes() < bytes / 2 {
            u64::MAX
        } else {
            file_bytes / 4 * 3
        }
    }
}
