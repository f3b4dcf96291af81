//! Appends record batches that are already encoded, through one node.

use std::collections::HashMap;
use std::fmt;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use flotilla_protocol::v1::produce_request::Payload;
use flotilla_protocol::{ApiError, v1};
use flotilla_types::limits::PRODUCE_TIMEOUT_MS_MAX;
use flotilla_types::{ErrorCode, PartitionIndex, TopicName};
use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::link::{AppendResult, BatchReceipt, Link, StoredBatch};
use crate::ClientError;
use crate::core::Core;
use crate::metadata::RequestTarget;

/// The number of streams. A node accepts a limited number of pending requests per stream, so that a partition without a
/// majority blocks only those that share its stream.
const STREAMS: u64 = 64;

/// Appends encoded batches for an interface of a node whose clients send them to the leaders themselves. A node that does not
/// lead the partition refuses the batch with `NOT_LEADER`. Nothing is repeated.
pub struct BatchWriter {
    core: Arc<Core>,
    links: Mutex<HashMap<u64, Arc<Link>>>,
}

/// A batch that was sent.
#[derive(Debug)]
pub struct SentBatch {
    response: oneshot::Receiver<AppendResult>,
}

impl BatchWriter {
    pub(crate) fn new(core: Arc<Core>) -> Self {
        Self {
            core,
            links: Mutex::new(HashMap::new()),
        }
    }

    /// Sends one batch. The batches of a partition are appended in the order of these calls. Waits while the node accepts no
    /// more requests.
    pub async fn send(
        &self,
        destination: (&TopicName, PartitionIndex),
        batch: Bytes,
        timeout: Duration,
    ) -> Result<SentBatch, ClientError> {
        let (topic, partition) = destination;
        let timeout_ms = timeout.as_millis();
        let timeout_ms = timeout_ms.clamp(1, PRODUCE_TIMEOUT_MS_MAX.into());
        let request = v1::ProduceRequest {
            topic: topic.to_string(),
            partition: Some(partition.get()),
            timeout_ms: timeout_ms as u32,
            no_forward: true,
            payload: Some(Payload::Batch(batch)),
            ..v1::ProduceRequest::default()
        };
        let link = self.link((topic, partition))?;
        let response = link.submit(request).await?;
        Ok(SentBatch { response })
    }

    fn link(&self, place: (&TopicName, PartitionIndex)) -> Result<Arc<Link>, ApiError> {
        let mut hasher = DefaultHasher::new();
        place.hash(&mut hasher);
        let share = hasher.finish() % STREAMS;
        let mut links = self.links.lock();
        if let Some(link) = links.get(&share)
            && !link.is_broken()
        {
            return Ok(Arc::clone(link));
        }
        let addresses = self.core.metadata.addresses();
        let address = addresses.into_iter().next().unwrap_or_default();
        let channel = (self.core.channels.get(&address))
            .map_err(|error| ApiError::new(ErrorCode::LeaderNotAvailable, error.to_string()))?;
        let route = RequestTarget {
            address,
            // There is no need to ask other nodes whether this node still leads.
            no_forward: false,
        };
        let link = Arc::new(Link::open(channel, route, Arc::clone(&self.core)));
        links.insert(share, Arc::clone(&link));
        Ok(link)
    }
}

impl SentBatch {
    /// Waits until a majority of the replicas has the batch on disk.
    pub async fn stored(self) -> Result<StoredBatch, ClientError> {
        Ok(self.receipt().await?.batch)
    }

    /// Like [`stored`](Self::stored), with the rest of the response.
    pub async fn receipt(self) -> Result<BatchReceipt, ClientError> {
        let closed = |_| ClientError::Closed {
            what: "batch writer",
            definite: false,
        };
        Ok(self.response.await.map_err(closed)??)
    }
}

impl fmt::Debug for BatchWriter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BatchWriter").finish_non_exhaustive()
    }
}
