//! Where the outcome of a produce request goes.

use flotilla_local::{AppendReceipt, AppendReply};
use flotilla_protocol::ApiError;
use flotilla_types::PartitionIndex;
use tokio::sync::{OwnedSemaphorePermit, mpsc};
use tokio_util::sync::CancellationToken;
use tokio_util::task::task_tracker::TaskTrackerToken;
use tonic::Status;

use crate::api::records::response::{Response, Stored};

pub(crate) type ResponseSender = mpsc::Sender<Result<Response, Status>>;

/// The way back for one request.
#[derive(Debug)]
pub(crate) enum Reply {
    Stream {
        responses: ResponseSender,
        correlation_id: u64,
        /// It moves to the response.
        slot: OwnedSemaphorePermit,
    },
    Local {
        reply: AppendReply,
        _slot: OwnedSemaphorePermit,
        /// A node that stops waits for the request, which has no task of its own.
        _in_progress: TaskTrackerToken,
    },
}

/// Tells a pipeline whether its producer is still connected.
#[derive(Clone)]
pub(crate) enum Recipient {
    Stream(ResponseSender),
    /// Cancelled when the connection ends.
    Local(CancellationToken),
}

impl Reply {
    /// `partition` is `None` if none was chosen.
    pub(crate) async fn send(
        self,
        partition: Option<PartitionIndex>,
        result: Result<Stored, ApiError>,
    ) {
        match self {
            Self::Stream {
                responses,
                correlation_id,
                slot,
            } => {
                let response = Response {
                    correlation_id,
                    partition,
                    result,
                    _slot: Some(slot),
                };
                // Fails if the client has disconnected.
                let _ = responses.send(Ok(response)).await;
            }
            Self::Local { reply, .. } => reply.send(result.map(|stored| AppendReceipt {
                base_offset: stored.base_offset,
                append_time: stored.append_time,
                log_start: stored.log_start,
            })),
        }
    }
}

impl Recipient {
    pub(crate) fn is_closed(&self) -> bool {
        match self {
            Self::Stream(responses) => responses.is_closed(),
            Self::Local(closed) => closed.is_cancelled(),
        }
    }

    pub(crate) async fn closed(&self) {
        match self {
            Self::Stream(responses) => responses.closed().await,
            Self::Local(closed) => closed.cancelled().await,
        }
    }
}
