//! Recovers the state of a partition replica when it is opened.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::Range;

use bytes::Bytes;
use flotilla_state::partition::PartitionState;
use flotilla_storage::GroupLog;
use flotilla_types::{LogIndex, Offset};

use super::read_row;
use crate::codec::{decode_log_id, to_log_id};
use crate::log_store::{completion, wait};
use crate::rows::{
    INSTALLED, Image, IndexRow, all_rejected_keys, all_table_keys, checkpoint_keys_from,
    decode_rewritten, position_of, rewritten_keys_before,
};

/// Maximum number of rejected appends that are read at startup. Appends are rejected only if the leader changes
/// while they are in flight.
const REJECTED_ROWS_MAX: usize = 1_000_000;
const ROWS_AT_A_TIME: usize = 10_000;

/// The checkpoint that represents the log up to `purged`, and the end offset of its records. A replica that stopped
/// after it had stored a new checkpoint and before it purged its log has only the new checkpoint, at its purge
/// point.
pub(super) fn checkpoint_of_purged(
    log: &GroupLog,
    purged: LogIndex,
    state: &PartitionState,
) -> io::Result<(LogIndex, Offset)> {
    let mut rows = log
        .rows(checkpoint_keys_from(purged), 1)
        .map_err(io::Error::other)?;
    if let Some((key, bytes)) = rows.pop()
        && let Some(index) = position_of(&key).map(LogIndex::new)
    {
        let image = Image::decode(Bytes::from(bytes)).map_err(io::Error::other)?;
        let end = PartitionState::decode(&image.state)
            .map_err(io::Error::other)?
            .next_offset();
        if index == purged || Some(index) <= state.purge_point() || end <= state.log_start() {
            return Ok((index, end));
        }
    }
    Err(io::Error::other(format!(
        "raft group {} is purged up to entry {purged}, but the checkpoint at this entry is missing",
        log.id()
    )))
}

/// Deletes the log that an installed checkpoint replaces, if a crash interrupted the installation. The rows of that
/// log are already deleted.
pub(super) async fn finish_installation(log: &GroupLog) -> io::Result<()> {
    let Some(bytes) = read_row(log, INSTALLED.to_vec()).await? else {
        return Ok(());
    };
    let installed = to_log_id(&decode_log_id(bytes).map_err(io::Error::other)?);
    if log.bounds().last_purged >= Some(installed) {
        return Ok(());
    }
    let (done, purged) = completion();
    log.purge_to(installed, done);
    wait(purged).await
}

/// Returns an error if the state is ahead of the log, because then synced entries are missing.
pub(super) fn require_log(log: &GroupLog, image: &Image) -> io::Result<()> {
    let applied = image.applied.map(|id| LogIndex::new(id.index));
    let last = log.bounds().last;
    if applied <= last.map(|id| id.index) {
        return Ok(());
    }
    let [applied, last] = [applied, last.map(|id| id.index)].map(|index| match index {
        Some(index) => format!("entry {index}"),
        None => "no entry".to_owned(),
    });
    Err(io::Error::other(format!(
        "the state of raft group {} is at {applied} but its log ends at {last}: synced entries are missing, so \
         this replica cannot be used; restore the disk or replace the node",
        log.id(),
    )))
}

pub(super) fn load_rejected(log: &GroupLog) -> io::Result<BTreeSet<LogIndex>> {
    let rows = log
        .rows(all_rejected_keys(), REJECTED_ROWS_MAX)
        .map_err(io::Error::other)?;
    Ok(rows
        .iter()
        .filter_map(|(key, _)| position_of(key))
        .map(LogIndex::new)
        .collect())
}

/// The entries with the records that compaction has left, by run.
pub(super) fn load_rewritten(log: &GroupLog) -> io::Result<BTreeMap<u64, Vec<IndexRow>>> {
    let mut rewritten: BTreeMap<u64, Vec<IndexRow>> = BTreeMap::new();
    for row in scan(log, rewritten_keys_before(u64::MAX)) {
        let (key, value) = row?;
        let (run, row) = decode_rewritten(&key, &value)
            .ok_or_else(|| io::Error::other("a row of the compaction is damaged"))?;
        rewritten.entry(run).or_default().push(row);
    }
    Ok(rewritten)
}

/// The state of the applied image, with its table rows.
pub(super) fn load_state(log: &GroupLog, image: &Image) -> io::Result<PartitionState> {
    let mut failure = None;
    let rows = scan(log, all_table_keys()).map_while(|row| match row {
        Ok((mut key, value)) => Some((key.split_off(1), value)),
        Err(error) => {
            failure = Some(error);
            None
        }
    });
    let state = PartitionState::load(&image.state, rows);
    match failure {
        Some(error) => Err(error),
        None => state.map_err(io::Error::other),
    }
}

/// The keys and values of a range. Only some of them are in memory at a time.
fn scan(
    log: &GroupLog,
    mut keys: Range<Vec<u8>>,
) -> impl Iterator<Item = io::Result<(Vec<u8>, Vec<u8>)>> {
    let pages = std::iter::from_fn(move || match log.rows(keys.clone(), ROWS_AT_A_TIME) {
        Ok(rows) => {
            keys.start.clone_from(&rows.last()?.0);
            keys.start.push(0);
            Some(rows.into_iter().map(Ok).collect())
        }
        Err(error) => Some(vec![Err(io::Error::other(error))]),
    });
    pages.flatten()
}

#[cfg(test)]
#[path = "opening_test.rs"]
mod tests;
