//! Events that fetchers send to their consumer.

use std::collections::VecDeque;

use flotilla_batch::RecordBatch;
use flotilla_types::Offset;
use tokio::sync::OwnedSemaphorePermit;

use crate::{ClientError, PartitionName};

/// Increases with each assignment and seek. Records of an older assignment are discarded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Assignment(pub(super) u64);

pub(super) struct Fetched {
    pub(super) source: PartitionName,
    pub(super) assignment: Assignment,
    pub(super) event: Event,
}

pub(super) enum Event {
    /// The start position has been resolved to this offset.
    Located(Offset),
    Batches(Batches),
    /// A failure that has lasted for some time. The fetcher continues to retry.
    Trouble(ClientError),
    /// The fetcher has ended: at its end position, or with a permanent error.
    End(Option<ClientError>),
}

/// Batches of one response, with valid checksums.
pub(super) struct Batches {
    pub(super) batches: VecDeque<RecordBatch>,
    /// Records below this offset were not requested.
    pub(super) start: Offset,
    /// The offset after the batches. Records between the last one and this offset were removed.
    pub(super) next: Offset,
    pub(super) log_start: Offset,
    /// Records from this offset on were not requested.
    pub(super) end: Option<Offset>,
    /// The permits for the prefetch budget that the batches use.
    pub(super) _room: OwnedSemaphorePermit,
}
