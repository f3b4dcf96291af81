//! Computes a checkpoint at the end of the deleted records, so that they can be purged before the rest of their interval.
//!
//! ```text
//!   snapshot      new checkpoint   log start            end of the interval
//!      |--- deleted batches ---|-------+---- retained ----------|
//! ```
//!
//! The entries after the snapshot are applied once more, to a copy of its state. Each replica does this on its own.

use std::collections::BTreeSet;
use std::io;

use flotilla_state::partition::{ArchiveCommand, PartitionCommand, PartitionState};
use flotilla_storage::GroupLog;
use flotilla_types::{LogIndex, Offset};

use super::{check_continuity, stored_membership};
use crate::codec::from_stored;
use crate::rows::Image;
use crate::type_config::Payload;

/// Maximum bytes of entries in memory.
const READ_BYTES_MAX: usize = 256 << 10;

/// The facts as of the entry `applied`.
pub(super) struct DeletedPrefix {
    pub(super) applied: LogIndex,
    pub(super) log_start: Offset,
    pub(super) rejected: BTreeSet<LogIndex>,
}

impl DeletedPrefix {
    /// Moves `image` to the last entry before the first retained record. `None` if that would free no batch.
    pub(super) fn checkpoint(
        &self,
        log: &GroupLog,
        mut image: Image,
    ) -> io::Result<Option<(LogIndex, Image)>> {
        let mut state = PartitionState::decode(&image.state).map_err(io::Error::other)?;
        let start = state.next_offset();
        self.replay(log, &mut image, &mut state)?;
        if state.next_offset() == start {
            return Ok(None);
        }
        if state.next_offset() > self.log_start {
            return Err(io::Error::other(
                "the replay of deleted records has passed the log start offset",
            ));
        }
        image.state = state.encode_checkpoint().into();
        Ok(image.applied.map(|id| (LogIndex::new(id.index), image)))
    }

    fn replay(
        &self,
        log: &GroupLog,
        image: &mut Image,
        state: &mut PartitionState,
    ) -> io::Result<()> {
        loop {
            let next = LogIndex::new(image.applied.map_or(0, |id| id.index + 1));
            if next > self.applied {
                return Ok(());
            }
            let entries = log
                .read(next..self.applied.next(), READ_BYTES_MAX)
                .map_err(io::Error::other)?;
            if entries.is_empty() {
                return Err(io::Error::other(format!("log entry {next} is missing")));
            }
            for entry in entries {
                let index = entry.id.index;
                let entry = from_stored(entry).map_err(io::Error::other)?;
                check_continuity(image.applied, entry.log_id)?;
                if let Payload::Normal(command) = &entry.payload {
                    let (timestamp, command) =
                        PartitionCommand::decode(&command.0).map_err(io::Error::other)?;
                    if end_offset(&command) > Some(self.log_start)
                        && !self.rejected.contains(&index)
                    {
                        return Ok(());
                    }
                    // Its changes were executed when it was first applied.
                    let _ = state.apply(index, &command, timestamp);
                }
                if let Some(membership) = stored_membership(entry.log_id, &entry.payload) {
                    image.membership = membership;
                }
                image.applied = Some(entry.log_id);
            }
        }
    }
}

/// The end of the offsets that the command adds to the partition.
fn end_offset(command: &PartitionCommand) -> Option<Offset> {
    match command {
        PartitionCommand::Archive(ArchiveCommand::EndRestore { end, .. }) => {
            Some(Offset::new(*end))
        }
        _ => Some(command.batch()?.end_offset()),
    }
}
