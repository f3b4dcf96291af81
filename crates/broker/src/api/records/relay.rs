//! Relays the responses of another node until that node ends the stream, an error occurs, or this node stops.

use std::sync::Arc;
use std::time::Duration;

use flotilla_net::ConnectionHandle;
use flotilla_net::memory::{Lease, budget};
use flotilla_protocol::v1;
use flotilla_types::NodeId;
use futures::Stream;
use tokio::time::timeout;
use tonic::{Status, Streaming};

use crate::core::node::{Node, shutting_down};
use crate::core::peers::FetchChannel;

/// How long memory is kept for a response that does not come.
const IDLE_TIMEOUT: Duration = Duration::from_millis(200);

struct Relay {
    responses: Streaming<v1::FetchResponse>,
    /// The slot on the connection is used until the last response.
    _channel: FetchChannel,
    client: Option<ConnectionHandle>,
    bytes_max: usize,
    /// A reader at the end of the log gets small responses, and waits for them most of the time.
    is_at_end: bool,
    /// The memory of the last response.
    lease: Option<Lease>,
}

pub(super) fn relay(
    node: Arc<Node>,
    peer: NodeId,
    channel: FetchChannel,
    responses: Streaming<v1::FetchResponse>,
    bytes_max: usize,
) -> impl Stream<Item = Result<v1::FetchResponse, Status>> + Send {
    let relay = Relay {
        responses,
        _channel: channel,
        client: ConnectionHandle::current(),
        bytes_max,
        is_at_end: false,
        lease: None,
    };
    futures::stream::unfold(Some(relay), move |relay| {
        let node = node.clone();
        async move {
            let mut relay = relay?;
            match node.stop.run_until_cancelled(relay.next()).await {
                Some(Ok(Some(response))) => Some((Ok(response), Some(relay))),
                Some(Ok(None)) => None,
                Some(Err(status)) => {
                    let error = node.peers.failed_to_read(peer, &status);
                    Some((Err(error.into()), None))
                }
                None => Some((Err(shutting_down().into()), None)),
            }
        }
    })
}

impl Relay {
    async fn next(&mut self) -> Result<Option<v1::FetchResponse>, Status> {
        let pool = &budget().relays;
        self.lease = None;
        if !self.is_at_end {
            self.lease = Some(pool.reserve(self.bytes_max, self.client.as_ref()).await);
        }
        let response = match timeout(IDLE_TIMEOUT, self.responses.message()).await {
            Ok(response) => response?,
            Err(_) => {
                self.lease = None;
                self.responses.message().await?
            }
        };
        if let Some(response) = &response {
            self.is_at_end = response.next_offset >= response.high_watermark;
            self.lease = Some(pool.charge(response.batches.len(), self.client.as_ref()));
        }
        Ok(response)
    }
}
