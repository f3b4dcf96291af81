//! Completes a snapshot when a follower is ready for it. openraft asks for one at each attempt, even if the follower is down.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::{Mutex, MutexGuard};

use crate::blocking::blocking;
use crate::machine::{Machine, PartitionCell};
use crate::opaque::Opaque;

/// With this many message IDs, a snapshot can have megabytes.
const LARGE_MESSAGE_IDS: usize = 100_000;

#[derive(Clone)]
pub(crate) struct OutgoingSnapshots {
    partition: Option<Opaque<PartitionCell>>,
    /// All groups share it, so that a node has one large snapshot in memory at a time.
    turn: Arc<Mutex<()>>,
}

impl OutgoingSnapshots {
    pub(crate) fn new(machine: &Machine, turn: Arc<Mutex<()>>) -> Self {
        let partition = match machine {
            Machine::Partition(cell) => Some(Opaque::from(Arc::clone(cell))),
            Machine::Metadata(_) | Machine::Coordinator(_) => None,
        };
        Self { partition, turn }
    }

    /// The caller holds the result until the snapshot is sent.
    pub(super) async fn wait_turn(&self) -> Option<MutexGuard<'_, ()>> {
        let count = self
            .partition
            .as_ref()?
            .with_state(|state| state.message_ids_size().count);
        if count < LARGE_MESSAGE_IDS {
            return None;
        }
        Some(self.turn.lock().await)
    }

    pub(super) async fn complete(&self, image: Bytes) -> io::Result<Bytes> {
        let Some(cell) = self.partition.clone() else {
            return Ok(image);
        };
        blocking(move || cell.complete_snapshot(image))
            .await
            .map_err(io::Error::other)?
    }
}
