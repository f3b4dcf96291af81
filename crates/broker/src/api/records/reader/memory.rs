//! The memory of a reader's responses. It is taken before a read, and held until the next response is requested. By then,
//! the interface has counted the bytes that it has not sent yet.

use std::time::Duration;

use bytes::Bytes;
use flotilla_batch::limits::BATCH_BYTES_MAX;
use flotilla_net::ConnectionHandle;
use flotilla_net::memory::{Lease, Reservation, budget};
use flotilla_raft::Batches;
use tokio::time::timeout;

use crate::api::records::fetch_request::FetchOptions;
use crate::core::origin::Origin;

/// The size of responses while memory is short.
const SHORT_RESPONSE_BYTES: usize = 256 << 10;
/// Interval of empty responses during a wait for memory, so that the client does not take the stream for broken.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(2);

pub(super) struct ReadMemory {
    pub(super) connection: Option<ConnectionHandle>,
    /// The caller is a part of this process.
    is_local: bool,
    /// An interface collects the responses for its client, who accepts fewer records than it has asked for.
    is_collecting: bool,
    follows: bool,
    has_records: bool,
    keepalive_interval: Duration,
    /// It keeps its place in the queue across empty responses.
    awaited: Option<Reservation>,
    held: Option<Lease>,
}

impl ReadMemory {
    pub(super) fn new(options: &FetchOptions, origin: &Origin) -> Self {
        let is_local = !origin.counts_errors() && !origin.is_node();
        let wait = Some(options.wait).filter(|wait| !wait.is_zero());
        let connection = ConnectionHandle::current();
        Self {
            is_local,
            is_collecting: is_local
                && connection.is_some()
                && !options.follow
                && options.records_max.is_some(),
            connection,
            follows: options.follow,
            has_records: false,
            keepalive_interval: wait
                .map_or(KEEPALIVE_INTERVAL, |wait| wait.min(KEEPALIVE_INTERVAL)),
            awaited: None,
            held: None,
        }
    }

    /// Whether the stream ends early. Its caller would otherwise hold the earlier responses while it waits for more memory.
    pub(super) fn ends_stream(&self) -> bool {
        self.is_collecting && self.has_records && budget().responses.is_short()
    }

    pub(super) fn release(&mut self) {
        self.held = None;
    }

    /// Waits for the memory of a read, and returns it with the size to read. `None` if an empty response is due first.
    pub(super) async fn reserve(
        &mut self,
        bytes_max: usize,
        has_responded: bool,
    ) -> Option<(Lease, usize)> {
        let (pool, connection) = (&budget().responses, self.connection.as_ref());
        let awaited =
            (self.awaited).get_or_insert_with(|| pool.reserve(worst_case(bytes_max), connection));
        // A client that takes only the first response would take an empty one for the end of the log.
        let lease = if awaited.is_queued() && !self.is_local && (self.follows || has_responded) {
            timeout(self.keepalive_interval, awaited).await.ok()?
        } else {
            awaited.await
        };
        self.awaited = None;
        let allowed = if pool.is_short() {
            SHORT_RESPONSE_BYTES
        } else {
            bytes_max
        };
        Some((lease, bytes_max.min(allowed)))
    }

    pub(super) fn hold(&mut self, mut lease: Lease, read: &Batches, record_count: u64) {
        self.has_records |= record_count > 0;
        lease.settle(bytes_of(read));
        self.held = Some(lease);
    }
}

/// A read ends with a whole batch, whose size is not known before.
pub(super) const fn worst_case(bytes_max: usize) -> usize {
    bytes_max + BATCH_BYTES_MAX
}

pub(super) fn bytes_of(read: &Batches) -> usize {
    read.batches.iter().map(Bytes::len).sum()
}
