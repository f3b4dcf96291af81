//! Deletes purged and removed data, and frees its space.

use std::sync::Arc;

use flotilla_types::{ErrorChain, LogIndex, RaftGroupId};

use crate::engine::sweep_pieces;
use crate::error::StorageError;
use crate::health::dead_space::DeadSpace;
use crate::health::usage::Usage;
use crate::rows::TABLE_ROOM_BYTES;
use crate::sealed::{Piece, SealedLog};
use crate::sealer::Sealer;
use crate::sealer_queue::SealerTask;
use crate::stored::drop_leftovers;
use crate::tables::{Durability, EntryFamily, TablesError};

impl Sealer {
    /// Deletes data that can no longer be read. This frees space, so it continues when the disk is full.
    pub(crate) fn clean(&mut self) -> Result<bool, StorageError> {
        let sealer_queue = &self.engine.sealer_queue;
        let task = [
            SealerTask::DropRemoved,
            SealerTask::SweepReset,
            SealerTask::DropPurged,
        ];
        if !task.into_iter().any(|task| sealer_queue.is_waiting(task)) {
            return Ok(false);
        }
        if !self.engine.space.finds_room_for(TABLE_ROOM_BYTES) {
            return Err(TablesError::no_space().into());
        }
        let mut worked = self.drop_removed()?;
        worked |= self.sweep_reset()?;
        worked |= self.drop_purged()?;
        Ok(worked)
    }

    /// Deletes the pieces below each purge point that became durable. A piece that extends beyond the purge point
    /// is kept completely, but readers do not see its purged part.
    fn drop_purged(&mut self) -> Result<bool, StorageError> {
        let ids = self.engine.sealer_queue.take_all(SealerTask::DropPurged);
        let worked = !ids.is_empty();
        self.for_each(SealerTask::DropPurged, ids, |sealer, id| {
            let log = sealer.engine.sealed_log(id);
            let purged = log.as_ref().and_then(|log| log.purged());
            match (log, purged) {
                (Some(log), Some(purged)) => sealer.drop_pieces(&log, purged.index),
                _ => Ok(()),
            }
        })?;
        Ok(worked)
    }

    /// Completes removals whose tombstones are durable. The files are deleted last. Then the journal may forget the
    /// group.
    fn drop_removed(&mut self) -> Result<bool, StorageError> {
        let ids = self.engine.sealer_queue.take_all(SealerTask::DropRemoved);
        let worked = !ids.is_empty();
        self.for_each(SealerTask::DropRemoved, ids, |sealer, id| {
            sealer
                .engine
                .tables
                .drop_segments(id, LogIndex::new(u64::MAX))?;
            if let Some(log) = sealer.engine.groups.lock().present.remove(&id) {
                sealer.dropped_leftover_bytes += leftover_bytes(&log.pieces());
            }
            sealer.engine.journal.forget_removed(id);
            Ok(())
        })?;
        Ok(worked)
    }

    /// Deletes the data of earlier lives of groups that were reset. The tables contain no data of the current life
    /// yet, and the sealer has completed its work for earlier lives.
    fn sweep_reset(&mut self) -> Result<bool, StorageError> {
        let ids = self.engine.sealer_queue.take_all(SealerTask::SweepReset);
        let worked = !ids.is_empty();
        self.for_each(SealerTask::SweepReset, ids, |sealer, id| {
            let engine = Arc::clone(&sealer.engine);
            let log = engine.sealed_log(id);
            let Some((log, life)) =
                log.and_then(|log| Some((Arc::clone(&log), log.life_to_sweep_for()?)))
            else {
                return Ok(());
            };
            sweep_pieces(engine.tables.as_ref(), id, life)?;
            sealer.dropped_leftover_bytes += log.set_swept(life);
            sealer.reseal.retain(|(group, _)| *group != id);
            // Entries that were applied in the meantime could not be sealed.
            engine.sealer_queue.ask(SealerTask::Seal, id);
            Ok(())
        })?;
        Ok(worked)
    }

    /// Executes a task for each group, and queues it again for the groups where it was not completed.
    fn for_each(
        &mut self,
        task: SealerTask,
        ids: impl IntoIterator<Item = RaftGroupId>,
        mut act: impl FnMut(&mut Self, RaftGroupId) -> Result<(), StorageError>,
    ) -> Result<(), StorageError> {
        let mut outcome = Ok(());
        for id in ids {
            if outcome.is_ok() {
                outcome = act(self, id);
            }
            self.may_release = true;
            if outcome.is_err() {
                self.engine.sealer_queue.ask(task, id);
            }
        }
        outcome
    }

    fn drop_pieces(&mut self, log: &Arc<SealedLog>, last: LogIndex) -> Result<(), StorageError> {
        let mut pieces = log.pieces();
        pieces.retain(|piece| piece.last <= last);
        let tables = &self.engine.tables;
        if pieces
            .iter()
            .any(|piece| piece.family == EntryFamily::Segments)
        {
            tables.drop_segments(log.group, last)?;
        }
        let leftovers = pieces
            .iter()
            .filter(|piece| piece.family == EntryFamily::Leftovers);
        let changes: Vec<_> = leftovers
            .flat_map(|piece| drop_leftovers(log.group, piece))
            .collect();
        if !changes.is_empty() {
            // This needs no sync: at startup, the purge point is read from the journal and the pieces are deleted
            // again.
            tables.write(&changes, Durability::Buffered)?;
        }
        self.dropped_leftover_bytes += leftover_bytes(&pieces);
        log.forget_through(last);
        Ok(())
    }

    /// Frees the space of deleted leftovers when they have the size of two segments and are a large part of all
    /// leftovers.
    pub(crate) fn compact_leftovers(&mut self) -> Result<bool, StorageError> {
        let target = self.engine.config.segment_bytes_target;
        let dropped = self.dropped_leftover_bytes;
        let is_worthwhile = match self.engine.space.missing_bytes() {
            0 => dropped >= 2 * target && dropped >= self.engine.usage().leftover_bytes / 4,
            // Then everything counts.
            _ => dropped >= target / 8,
        };
        if !is_worthwhile {
            return Ok(false);
        }
        self.engine.tables.compact_leftovers()?;
        self.dropped_leftover_bytes = 0;
        Ok(true)
    }

    pub(crate) fn measure_dead_space(&self, usage: &Usage) {
        match self.engine.tables.leftover_file_bytes() {
            Ok(file_bytes) => {
                let space = DeadSpace::new(usage, file_bytes);
                metrics::gauge!("flotilla_storage_dead_bytes").set(space.dead_bytes as f64);
                *self.engine.dead_space.lock() = space;
            }
            Err(error) => {
                tracing::warn!(error = %ErrorChain(&error), "cannot measure the dead space in shared files");
            }
        }
    }
}

fn leftover_bytes(pieces: &[Piece]) -> u64 {
    let leftovers = pieces
        .iter()
        .filter(|piece| piece.family == EntryFamily::Leftovers);
    leftovers.map(|piece| piece.bytes).sum()
}
