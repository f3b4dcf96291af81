//! Reads the next responses in advance, while the node has memory to spare.

use flotilla_net::ConnectionHandle;
use flotilla_net::memory::{Lease, budget};
use flotilla_raft::{Batches, Cursor, Isolation, Partition};
use flotilla_types::Offset;
use tokio::sync::mpsc;
use tokio_util::task::AbortOnDropHandle;

use super::memory::{bytes_of, worst_case};

/// Number of responses that are read in advance, in addition to the one that is being read: two, or one if the
/// client requests large responses.
const READS_AHEAD: usize = 2;
const READS_AHEAD_BYTES: usize = 4 << 20;

pub(super) struct Ahead {
    /// Start offset of the next data.
    position: Offset,
    /// The part of the last read that its caller had no room for.
    returned: Option<(Batches, Lease)>,
    reads: mpsc::Receiver<(Batches, Lease)>,
    _task: AbortOnDropHandle<()>,
}

/// What to read in advance.
pub(super) struct AheadPlan {
    pub(super) partition: Partition,
    pub(super) isolation: Isolation,
    pub(super) position: Offset,
    pub(super) cursor: Option<Cursor>,
    pub(super) end: Offset,
    pub(super) log_start: Offset,
    pub(super) bytes_max: usize,
    pub(super) connection: Option<ConnectionHandle>,
}

impl Ahead {
    /// If a read fails, the data is read again when it is needed, and the error is reported then.
    pub(super) fn start(plan: AheadPlan) -> Self {
        let (output, reads) = mpsc::channel(queued_count(plan.bytes_max));
        Self {
            position: plan.position,
            returned: None,
            reads,
            _task: AbortOnDropHandle::new(tokio::spawn(plan.read(output))),
        }
    }

    /// The data at `position`. `None` if it was not read in advance, and nothing further will be.
    pub(super) async fn take(&mut self, position: Offset) -> Option<(Batches, Lease)> {
        if self.position != position {
            return None;
        }
        let (read, lease) = match self.returned.take() {
            Some(returned) => returned,
            None => self.reads.recv().await?,
        };
        self.position = read.next_offset;
        Some((read, lease))
    }

    /// Takes back the end of the data that was taken last, from `position` on.
    pub(super) fn put_back(&mut self, position: Offset, rest: Batches, lease: Lease) {
        self.position = position;
        self.returned = Some((rest, lease));
    }
}

/// About the most that an [`Ahead`] holds: the queued reads, the one in progress, and one that was put back.
pub(super) fn held_bytes_max(bytes_max: usize) -> usize {
    (queued_count(bytes_max) + 2) * bytes_max
}

fn queued_count(bytes_max: usize) -> usize {
    (READS_AHEAD_BYTES / bytes_max.max(1)).clamp(1, READS_AHEAD)
}

impl AheadPlan {
    async fn read(mut self, output: mpsc::Sender<(Batches, Lease)>) {
        let (pool, bytes_max) = (&budget().responses, self.bytes_max);
        while self.position < self.end
            && let Some(mut lease) =
                pool.reserve_spare(worst_case(bytes_max), self.connection.as_ref())
            && let Ok(read) = self
                .isolation
                .read(
                    &self.partition,
                    (self.position, self.cursor),
                    bytes_max,
                    self.log_start,
                )
                .await
        {
            lease.settle(bytes_of(&read));
            (self.position, self.cursor) = (read.next_offset, read.cursor);
            if output.send((read, lease)).await.is_err() {
                return;
            }
        }
    }
}
