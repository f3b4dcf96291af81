//! Computes the state that a stopped replica would have if its whole log were committed.
//!
//! Only the entries after the saved state are read, and nothing is saved.

use std::io;
use std::sync::Arc;

use flotilla_state::partition::PartitionState;
use flotilla_storage::GroupLog;
use flotilla_types::{LogIndex, Offset, Timestamp};

use super::small::{SmallCell, SmallState};
use super::{PartitionCell, check_continuity, read_row};
use crate::blocking::blocking;
use crate::codec::{decode_log_id, from_stored, to_log_id};
use crate::rows::INSTALLED;
use crate::type_config::{Payload, RaftLogId, Reply, StoredMembership};

/// Maximum bytes of entries in memory.
const READ_BYTES_MAX: usize = 4 << 20;

/// The result of a replay.
pub(crate) struct Replayed<T> {
    /// The last entry of the saved state. It is committed.
    pub(crate) saved: Option<RaftLogId>,
    pub(crate) last: RaftLogId,
    pub(crate) membership: StoredMembership,
    pub(crate) state: T,
}

/// The records of a replica of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct StoredRecords {
    pub start: Offset,
    /// The records before this offset are known to be committed. Later ones may never have been acknowledged.
    pub committed_end: Offset,
    pub end: Offset,
    /// When the last record was appended.
    pub appended_at: Option<Timestamp>,
}

/// Returns `None` if the replica has no entries, or has not yet received the records that it would have to serve.
pub(crate) async fn replay_partition(
    log: &GroupLog,
) -> io::Result<Option<Replayed<StoredRecords>>> {
    let installed = read_row(log, INSTALLED.to_vec()).await?;
    let installed = installed.map(decode_log_id).transpose();
    let installed = installed.map_err(io::Error::other)?;
    if installed.as_ref().map(to_log_id) > log.bounds().last_purged {
        // It has only a checkpoint. Opening it would write.
        return Ok(None);
    }
    let cell = Arc::new(PartitionCell::open(log.clone()).await?);
    let (saved, committed_end) = (cell.applied().0, cell.unpublished().high_watermark);
    let applying = Arc::clone(&cell);
    apply_rest(log, saved, move |id, payload| applying.apply(id, payload)).await?;
    let ((last, membership), published) = (cell.applied(), cell.unpublished());
    let last = last.filter(|_| !published.lacks_records);
    Ok(last.map(|last| Replayed {
        saved,
        last,
        membership,
        state: StoredRecords {
            start: published.log_start,
            committed_end,
            end: published.high_watermark,
            appended_at: cell.with_state(PartitionState::appended_at),
        },
    }))
}

/// The same for the metadata or a coordinator. Returns `None` if the replica has no entries.
pub(crate) async fn replay_small<S: SmallState>(log: &GroupLog) -> io::Result<Option<Replayed<S>>> {
    let opened = log.clone();
    let cell = blocking(move || SmallCell::<S>::open(opened)).await;
    let cell = Arc::new(cell.map_err(io::Error::other)??);
    let saved = cell.applied().0;
    let applying = Arc::clone(&cell);
    apply_rest(log, saved, move |id, payload| applying.apply(id, payload)).await?;
    let (last, membership) = cell.applied();
    Ok(last.map(|last| Replayed {
        saved,
        last,
        membership,
        state: cell.look(S::clone),
    }))
}

async fn apply_rest(
    log: &GroupLog,
    mut applied: Option<RaftLogId>,
    apply: impl Fn(RaftLogId, &Payload) -> io::Result<Reply> + Send + 'static,
) -> io::Result<()> {
    let log = log.clone();
    let end = log.bounds().last.map_or(0, |last| last.index.get() + 1);
    let applying = blocking(move || {
        loop {
            let next = applied.map_or(0, |id| id.index + 1);
            if next >= end {
                return Ok(());
            }
            let entries = log.read(LogIndex::new(next)..LogIndex::new(end), READ_BYTES_MAX);
            let entries = entries.map_err(io::Error::other)?;
            if entries.is_empty() {
                return Err(io::Error::other(format!("log entry {next} is missing")));
            }
            for entry in entries {
                let entry = from_stored(entry).map_err(io::Error::other)?;
                check_continuity(applied, entry.log_id)?;
                apply(entry.log_id, &entry.payload)?;
                applied = Some(entry.log_id);
            }
        }
    });
    applying.await.map_err(io::Error::other)?
}
