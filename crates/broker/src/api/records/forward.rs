//! A produce stream to another node, for one pipeline.
//!
//! All its requests are for one partition, so the responses are in order.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use flotilla_protocol::{ApiError, call_produce_stream, v1};
use flotilla_types::{ErrorCode, NodeId, RaftGroupId};
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;

use super::response::Outcome;
use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::limits::PRODUCE_STREAM_IN_FLIGHT_MAX;

pub(crate) struct Forward {
    peer: NodeId,
    requests: mpsc::Sender<v1::ProduceRequest>,
    sent: u64,
    waiting: Arc<Waiting>,
}

/// The callers that wait for a response, in request order. `None` after the stream has ended.
struct Waiting {
    queue: Mutex<Option<VecDeque<Waiter>>>,
    /// The other node is shutting down and accepts no more requests.
    stopping: AtomicBool,
}

struct Waiter {
    correlation_id: u64,
    response: oneshot::Sender<v1::ProduceResponse>,
}

impl Forward {
    /// Opens a stream. If this fails, nothing was sent.
    pub(crate) async fn open(
        node: &Arc<Node>,
        peer: NodeId,
        group: RaftGroupId,
        origin: &Origin,
    ) -> Result<Self, ApiError> {
        tokio::select! {
            biased;
            opened = Self::connect(node, peer, group, origin) => opened,
            () = node.until_replaced(peer, group) => {
                let message = format!("node {peer} does not answer, and no longer leads: retry the request");
                Err(ApiError::new(ErrorCode::LeaderNotAvailable, message))
            }
        }
    }

    async fn connect(
        node: &Arc<Node>,
        peer: NodeId,
        group: RaftGroupId,
        origin: &Origin,
    ) -> Result<Self, ApiError> {
        let channel = node.peers.channel(peer).await?;
        let (requests, outgoing) = mpsc::channel(PRODUCE_STREAM_IN_FLIGHT_MAX);
        let outgoing = ReceiverStream::new(outgoing);
        let call = origin.forward_stream(outgoing, node.peers.cluster());
        let responses = match call_produce_stream(channel, call).await {
            Ok(responses) => responses,
            Err(status) => return Err(node.peers.failed_to_read(peer, &status)),
        };
        let waiting = Arc::new(Waiting {
            queue: Mutex::new(Some(VecDeque::new())),
            stopping: AtomicBool::new(false),
        });
        node.tasks.spawn(read_responses(
            node.clone(),
            peer,
            group,
            responses,
            waiting.clone(),
        ));
        Ok(Self {
            peer,
            requests,
            sent: 0,
            waiting,
        })
    }

    pub(crate) fn is_open_to(&self, peer: NodeId) -> bool {
        let stopping = self.waiting.stopping.load(Ordering::Relaxed);
        self.peer == peer && !stopping && self.waiting.queue.lock().is_some()
    }

    /// Sends a request. An error means that it was not sent. The returned future provides the outcome.
    pub(crate) async fn send(
        &mut self,
        request: v1::ProduceRequest,
    ) -> Result<impl Future<Output = Outcome> + Send + use<>, ApiError> {
        let peer = self.peer;
        let broken = || {
            let message = format!("the connection to node {peer} broke: retry the request");
            ApiError::new(ErrorCode::LeaderNotAvailable, message)
        };
        let permit = self.requests.reserve().await.map_err(|_| broken())?;
        let (response, receiver) = oneshot::channel();
        let correlation_id = self.sent;
        let waiter = Waiter {
            correlation_id,
            response,
        };
        match self.waiting.queue.lock().as_mut() {
            Some(queue) => queue.push_back(waiter),
            None => return Err(broken()),
        }
        self.sent += 1;
        permit.send(v1::ProduceRequest {
            correlation_id,
            ..request
        });
        Ok(async move {
            match receiver.await {
                Ok(response) => Outcome::read(response),
                Err(_) => Outcome::Failed(ApiError::new(
                    ErrorCode::ResultUnknown,
                    format!("the connection to node {peer} broke before it answered"),
                )),
            }
        })
    }
}

/// Passes the responses to the callers until the stream ends. For the remaining requests, the outcome is
/// unknown.
async fn read_responses(
    node: Arc<Node>,
    peer: NodeId,
    group: RaftGroupId,
    mut responses: Streaming<v1::ProduceResponse>,
    waiting: Arc<Waiting>,
) {
    let mut replaced = node.until_replaced(peer, group);
    loop {
        let received = tokio::select! {
            biased;
            received = responses.message() => received,
            () = &mut replaced => break,
        };
        match received {
            Ok(Some(response)) => {
                if says_stopping(&response) {
                    waiting.stopping.store(true, Ordering::Relaxed);
                    node.peers.forget(peer);
                }
                let mut queue = waiting.queue.lock();
                let first = queue
                    .as_mut()
                    .and_then(VecDeque::pop_front)
                    .filter(|first| first.correlation_id == response.correlation_id);
                let Some(first) = first else {
                    tracing::warn!(%peer, "received a response with an unexpected correlation id");
                    *queue = None;
                    return;
                };
                // Fails if the caller no longer waits.
                let _ = first.response.send(response);
            }
            Ok(None) => break,
            Err(status) => {
                let error = node.peers.failed(peer, &status);
                tracing::debug!(%peer, %error, "a stream to another node ended");
                break;
            }
        }
    }
    *waiting.queue.lock() = None;
}

fn says_stopping(response: &v1::ProduceResponse) -> bool {
    let stopping = i32::from(v1::ErrorCode::ShuttingDown);
    response
        .error
        .as_ref()
        .is_some_and(|error| error.code == stopping)
}
