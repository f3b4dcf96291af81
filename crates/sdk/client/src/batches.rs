//! Reads record batches as they are stored, from one node.

use std::fmt;
use std::time::Duration;

use bytes::{Buf, Bytes};
use flotilla_protocol::{FetchResponses, OffsetSpec, v1};
use flotilla_types::{Offset, PartitionIndex, TopicName};
use futures::future::BoxFuture;

use crate::channels::read_status;
use crate::core::{Core, copies};
use crate::{ClientError, NodeChannel, fetch};

/// Timeout for the node to open the partition.
const OPEN_TIMEOUT: Duration = Duration::from_secs(10);

/// What to read. A node without a replica of the partition refuses it with `NOT_LEADER`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BatchQuery {
    pub topic: TopicName,
    pub partition: PartitionIndex,
    pub start: Offset,
    /// Approximate size of the batches. The first one is returned even if it is larger. With 0, only the offsets of the log are
    /// returned.
    pub bytes_max: usize,
}

/// Follows the replica of a partition on one node. The interface must count what it sends against the quota of its caller.
pub struct BatchReader {
    responses: FetchResponses,
}

/// The next batches of a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredBatches {
    /// The bytes of whole batches. The first one may begin before the requested offset.
    pub pieces: Vec<Bytes>,
    /// The offset after these batches.
    pub next: Offset,
    pub log_start: Offset,
    pub high_watermark: Offset,
}

impl StoredBatches {
    /// Nothing was read.
    pub const NONE: Self = Self {
        pieces: Vec::new(),
        next: Offset::ZERO,
        log_start: Offset::ZERO,
        high_watermark: Offset::ZERO,
    };

    pub fn bytes(&self) -> usize {
        self.pieces.iter().map(Bytes::len).sum()
    }
}

impl BatchReader {
    pub(crate) fn open<'a>(
        core: &'a Core,
        query: &'a BatchQuery,
    ) -> BoxFuture<'a, Result<Self, ClientError>> {
        Box::pin(async move {
            let send = |channel: NodeChannel, _| async move {
                let request = v1::FetchRequest {
                    topic: query.topic.to_string(),
                    partition: query.partition.get(),
                    start: Some(OffsetSpec::Offset(query.start).into()),
                    max_bytes: u32::try_from(query.bytes_max).unwrap_or(u32::MAX),
                    max_records: (query.bytes_max == 0).then_some(0),
                    // Otherwise the node would first ask a majority for the end of the log.
                    follow: true,
                    no_forward: true,
                    accepts_gaps: true,
                    ..v1::FetchRequest::default()
                };
                fetch::open(channel.paced_by_interface(), &request).await
            };
            let address = core.nth_address(0);
            let responses = copies::accept(core.send_once(&address, OPEN_TIMEOUT, &send).await?);
            Ok(Self { responses })
        })
    }

    /// The first call returns what there is. Later ones wait some seconds for new batches. Fails if the node knows no leader.
    pub async fn next(&mut self) -> Result<StoredBatches, ClientError> {
        let response = self
            .responses
            .message()
            .await
            .map_err(|status| read_status("in this process", &status))?;
        let mut response = response.ok_or_else(|| ClientError::missing("the batches"))?;
        let mut pieces = Vec::new();
        while response.batches.has_remaining() {
            let length = response.batches.chunk().len();
            pieces.push(response.batches.copy_to_bytes(length));
        }
        Ok(StoredBatches {
            pieces,
            next: Offset::new(response.next_offset),
            log_start: Offset::new(response.log_start),
            high_watermark: Offset::new(response.high_watermark),
        })
    }
}

impl fmt::Debug for BatchReader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BatchReader").finish_non_exhaustive()
    }
}
