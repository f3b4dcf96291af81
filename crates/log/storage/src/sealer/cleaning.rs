//! Forgets the pieces that were purged, removed or reset, and deletes the files in which nothing is needed.

use flotilla_types::{LogIndex, RaftGroupId};

use super::leftover_collector::LeftoverCollector;
use crate::engine::{Engine, sweep_pieces};
use crate::error::StorageError;
use crate::pieces::Piece;
use crate::rows::TABLE_ROOM_BYTES;
use crate::sealer_queue::SealerTask;
use crate::stored::drop_leftovers;
use crate::tables::{Change, Durability, EntryFamily, RowFamily, TablesError, keys};

/// Bounds the time of one step, so that sealing continues while a large topic is deleted.
const FILES_PER_STEP_MAX: usize = 32;

/// Completes a task for one group, and returns the pieces that are gone.
type Handler = fn(&Engine, RaftGroupId) -> Result<Vec<Piece>, StorageError>;

const TASKS: [(SealerTask, Handler); 3] = [
    (SealerTask::DropRemoved, drop_removed),
    (SealerTask::SweepReset, sweep_reset),
    (SealerTask::DropPurged, drop_purged),
];

/// This frees space, so it continues when the disk is full. Returns whether there was work.
pub(super) fn clean(
    engine: &Engine,
    collector: &mut LeftoverCollector,
) -> Result<bool, StorageError> {
    let queue = &engine.sealer_queue;
    let has_dead_files = engine.catalog.lock().dead().next().is_some();
    if !has_dead_files && !TASKS.iter().any(|(task, _)| queue.is_waiting(*task)) {
        return Ok(false);
    }
    if !engine.space.finds_room_for(TABLE_ROOM_BYTES) {
        return Err(TablesError::no_space().into());
    }
    for (task, handle) in TASKS {
        let ids = queue.take_all(task);
        for (position, id) in ids.iter().enumerate() {
            let unfinished = ids[position..].iter().copied();
            let pieces = handle(engine, *id).inspect_err(|_| queue.ask_all(task, unfinished))?;
            collector.on_dropped(&pieces);
        }
    }
    drop_dead_files(engine)?;
    Ok(true)
}

/// Completes a removal whose tombstones are durable. Then the journal may forget the group.
fn drop_removed(engine: &Engine, id: RaftGroupId) -> Result<Vec<Piece>, StorageError> {
    engine.tables.drop_segments(id, LogIndex::new(u64::MAX))?;
    let log = engine.groups.lock().present.remove(&id);
    let pieces = log.map_or_else(Vec::new, |log| log.forget_all());
    engine.catalog.lock().abandon(&pieces, engine.clock.now());
    engine.journal.forget_removed(id);
    engine.damage.forget(id);
    Ok(pieces)
}

/// Deletes the data of earlier lives. The tables contain no data of the current life yet.
fn sweep_reset(engine: &Engine, id: RaftGroupId) -> Result<Vec<Piece>, StorageError> {
    let Some(log) = engine.sealed_log(id) else {
        return Ok(Vec::new());
    };
    let Some(life) = log.life_to_sweep_for() else {
        return Ok(Vec::new());
    };
    sweep_pieces(engine.tables.as_ref(), id, life)?;
    let pieces = log.set_swept(life);
    engine.catalog.lock().abandon(&pieces, engine.clock.now());
    // Entries that were applied in the meantime could not be sealed.
    engine.sealer_queue.ask(SealerTask::Seal, id);
    Ok(pieces)
}

/// Deletes the pieces below the durable purge point. Readers do not see the purged part of a piece that extends beyond it.
fn drop_purged(engine: &Engine, id: RaftGroupId) -> Result<Vec<Piece>, StorageError> {
    let Some(log) = engine.sealed_log(id) else {
        return Ok(Vec::new());
    };
    let Some(last) = log.purged().map(|purged| purged.index) else {
        return Ok(Vec::new());
    };
    let purged: Vec<_> = log.with_pieces(|_, pieces| pieces.through(last).collect());
    if purged
        .iter()
        .any(|piece| piece.family == EntryFamily::Segments)
    {
        engine.tables.drop_segments(id, last)?;
    }
    let leftovers = purged
        .iter()
        .filter(|piece| piece.family == EntryFamily::Leftovers);
    let changes: Vec<_> = leftovers
        .flat_map(|piece| drop_leftovers(id, piece))
        .collect();
    if !changes.is_empty() {
        // This needs no sync: a start reads the purge point from the journal, and deletes the pieces again.
        engine.tables.write(&changes, Durability::Buffered)?;
    }
    let pieces = log.forget_through(last);
    engine.catalog.lock().release(&pieces, engine.clock.now());
    Ok(pieces)
}

fn drop_dead_files(engine: &Engine) -> Result<(), StorageError> {
    let dead: Vec<_> = engine
        .catalog
        .lock()
        .dead()
        .take(FILES_PER_STEP_MAX)
        .collect();
    for id in dead {
        engine.tables.drop_shared_segment(id)?;
        // This needs no sync: a list without a file is dead.
        let list = Change::Delete(RowFamily::System, keys::run_list(id));
        engine.tables.write(&[list], Durability::Buffered)?;
        engine.catalog.lock().remove(id);
    }
    Ok(())
}
