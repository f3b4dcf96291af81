//! The body of a client's call. A large message is read only when there is memory for it. Until then, flow control stops
//! the client.

use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use flotilla_net::ConnectionHandle;
use flotilla_net::memory::{Lease, Reservation, budget};
use flotilla_protocol::limits::{
    GRPC_CONNECTION_WINDOW_BYTES, GRPC_MESSAGE_BYTES_MAX, GRPC_STREAM_WINDOW_BYTES,
};
use flotilla_protocol::{ApiError, MessagePart, MessageParts};
use flotilla_types::ErrorCode;
use http_body::Frame;
use parking_lot::Mutex;
use tonic::Status;

/// Smaller messages never wait. Heartbeats, offset commits and nearly all requests of administrators are among them.
const LARGE_BYTES: usize = 16 << 10;
/// A smaller request may wait long for its response, even while memory is short.
const ORDINARY_BYTES: usize = 64 << 10;
const PRODUCE_PREFIX: &str = "/flotilla.v1.Produce/";

/// Keeps the memory of the last message until the call has its response.
#[derive(Default)]
pub(super) struct CallMemory(Arc<Mutex<Option<Lease>>>);

/// The connection of each stream that waits for memory. Such a stream has a full window of unread bytes.
#[derive(Clone, Default)]
pub(super) struct WaitingStreams(Arc<Mutex<Vec<ConnectionHandle>>>);

pub(super) struct RequestBody {
    parts: MessageParts,
    connection: ConnectionHandle,
    /// A produce request waits for the disks, which is no reason to close its connection.
    waits_for_node: bool,
    call: Weak<Mutex<Option<Lease>>>,
    waiting: WaitingStreams,
    memory: Memory,
}

enum Memory {
    None,
    Awaited {
        reservation: Reservation,
        _place: Option<Place>,
    },
    Held(Lease),
}

/// An entry of [`WaitingStreams`].
struct Place(WaitingStreams, ConnectionHandle);

impl RequestBody {
    pub(super) fn new(
        body: tonic::body::Body,
        path: &str,
        connection: &ConnectionHandle,
        call: &CallMemory,
        waiting: &WaitingStreams,
    ) -> Self {
        Self {
            parts: MessageParts::new(body),
            connection: connection.clone(),
            waits_for_node: path.starts_with(PRODUCE_PREFIX),
            call: Arc::downgrade(&call.0),
            waiting: waiting.clone(),
            memory: Memory::None,
        }
    }

    /// The reader is done with the message before, unless the call has no response yet.
    fn end_message(&mut self) {
        if let Memory::Held(lease) = std::mem::replace(&mut self.memory, Memory::None)
            && let Some(call) = self.call.upgrade()
        {
            *call.lock() = Some(lease);
        }
    }

    fn begin_message(&mut self, bytes: usize) -> Result<(), ApiError> {
        // The decoder refuses a larger message without reading it.
        if !(LARGE_BYTES..=GRPC_MESSAGE_BYTES_MAX).contains(&bytes) {
            return Ok(());
        }
        // A call must not wait for memory while it holds some.
        if let Some(call) = self.call.upgrade() {
            *call.lock() = None;
        }
        let reservation = budget().requests.reserve(bytes, Some(&self.connection));
        let place = reservation
            .is_queued()
            .then(|| self.waiting.enter(&self.connection));
        self.memory = Memory::Awaited {
            reservation,
            _place: place.transpose()?,
        };
        Ok(())
    }
}

impl http_body::Body for RequestBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        if self.parts.is_between_messages() {
            self.end_message();
        }
        loop {
            if let Memory::Awaited { reservation, .. } = &mut self.memory {
                let mut lease = ready!(Pin::new(reservation).poll(context));
                lease.settle(lease.bytes());
                self.memory = Memory::Held(lease);
            }
            match ready!(self.parts.poll_next(context)?) {
                Some(MessagePart::Start { bytes, .. }) => {
                    self.begin_message(bytes).map_err(Status::from)?
                }
                Some(MessagePart::Frame(frame)) => {
                    if let Memory::Held(lease) = &self.memory
                        && (self.waits_for_node || lease.bytes() < ORDINARY_BYTES)
                        && self.parts.is_between_messages()
                    {
                        lease.detach();
                    }
                    return Poll::Ready(Some(Ok(frame)));
                }
                None => return Poll::Ready(None),
            }
        }
    }
}

impl WaitingStreams {
    fn enter(&self, connection: &ConnectionHandle) -> Result<Place, ApiError> {
        let stream_window = budget().window_bytes(GRPC_STREAM_WINDOW_BYTES) as usize;
        let streams_max = 2 * (budget().requests.capacity() / stream_window);
        // The window of the connection must keep room for a stream that has its memory.
        let own_max = connection_window_bytes() as usize / stream_window - 1;
        let mut waiting = self.0.lock();
        let own = waiting.iter().filter(|other| *other == connection);
        if waiting.len() >= streams_max || own.count() >= own_max {
            let message = "the node has no memory for further large requests: retry later, or raise node.memory_bytes_max";
            return Err(ApiError::new(ErrorCode::Overloaded, message));
        }
        waiting.push(connection.clone());
        Ok(Place(self.clone(), connection.clone()))
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut waiting = self.0.0.lock();
        if let Some(position) = waiting.iter().position(|other| *other == self.1) {
            waiting.swap_remove(position);
        }
    }
}

/// The HTTP/2 window of a connection that this node accepts.
pub(crate) fn connection_window_bytes() -> u32 {
    budget().buffer_bytes(128, GRPC_CONNECTION_WINDOW_BYTES as usize) as u32
}
