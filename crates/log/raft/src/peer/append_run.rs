//! A run of pipelined appends from a leader to one follower.
//!
//! After each commit, openraft sends a request without entries that contains only the commit position. It costs both nodes
//! almost as much as an append, and the next entries contain the position too. Therefore such a request is held back for a
//! moment while the follower has no reader, and is dropped if entries follow.

use std::collections::VecDeque;
use std::future::{pending, poll_fn};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use flotilla_net::WakeGate;
use flotilla_types::RaftGroupId;
use futures::{Stream, StreamExt};
use openraft::raft::AppendEntriesRequest;
use tokio::sync::watch;
use tokio::time::{Instant, Sleep, sleep};

use super::connection::{ConnectionError, PendingResponse};
use super::frame::{Frame, FrameKind};
use super::link::PeerLink;
use super::message::{Reply, encode_append};
use crate::type_config::TypeConfig;

/// Maximum number of pending replication requests of one group, and their maximum bytes.
const WINDOW_REQUESTS: usize = 8;
const WINDOW_BYTES: usize = 4 << 20;
/// A request gets the time to pass a link of this speed. After a timeout, its copy would only queue behind it.
const SLOW_LINK_BYTES_PER_MS: usize = 50;
/// A commit position is held back for at least this long, and at most twice as long, which is less than a group needs to become
/// idle. Milliseconds.
const HOLD_MS: u64 = 100;
/// The ID of the next run of appends on this node.
static NEXT_APPEND_STREAM: AtomicU64 = AtomicU64::new(1);

type Request = AppendEntriesRequest<TypeConfig>;

/// Sends requests while the window has capacity, and returns the responses in order.
pub(super) struct AppendRun<S> {
    input: S,
    input_gate: WakeGate,
    input_ended: bool,
    link: Arc<PeerLink>,
    /// Either `Append` or `Heartbeat`.
    kind: FrameKind,
    group: RaftGroupId,
    append_stream: u64,
    timeout: Duration,
    /// Only the first response is awaited. `FuturesOrdered` would allocate for each request, and wake its own task.
    window: VecDeque<InFlight>,
    window_bytes: usize,
    /// Expires at the deadline of the first request of the window, or earlier.
    response_timer: Pin<Box<Sleep>>,
    /// The follower has said that it has no reader.
    is_unhurried: bool,
    held: Option<Request>,
    /// Expires when `held` must be sent. It is only ever moved to a later time, which does not wake the runtime.
    hold_timer: Pin<Box<Sleep>>,
    readers: watch::Receiver<()>,
}

struct InFlight {
    response: Result<PendingResponse, ConnectionError>,
    deadline: Instant,
    bytes: usize,
}

impl<S: Stream<Item = Request> + Unpin> AppendRun<S> {
    pub(super) fn new(
        input: S,
        link: Arc<PeerLink>,
        kind: FrameKind,
        group: RaftGroupId,
        timeout: Duration,
    ) -> Self {
        Self {
            input,
            input_gate: WakeGate::default(),
            input_ended: false,
            readers: link.data.watch_readers(),
            link,
            kind,
            group,
            append_stream: NEXT_APPEND_STREAM.fetch_add(1, Ordering::Relaxed),
            timeout,
            window: VecDeque::new(),
            window_bytes: 0,
            response_timer: Box::pin(sleep(timeout)),
            is_unhurried: false,
            held: None,
            hold_timer: Box::pin(sleep(Duration::ZERO)),
        }
    }

    /// The next response, in the order of the requests.
    pub(super) async fn next(&mut self) -> Option<Result<Reply, ConnectionError>> {
        loop {
            if !self.is_unhurried || self.input_ended {
                self.send_held().await;
            }
            let has_room = self.window.len() < WINDOW_REQUESTS && self.window_bytes < WINDOW_BYTES;
            let may_send = has_room && !self.input_ended;
            if !may_send && self.window.is_empty() {
                return None;
            }
            let is_holding = self.held.is_some();
            let next_request = poll_fn(|context| {
                self.input_gate
                    .poll(context, |context| self.input.poll_next_unpin(context))
            });
            tokio::select! {
                biased;
                response = first_response(&mut self.window, self.response_timer.as_mut()) => return Some(self.on_response(response)),
                request = next_request, if may_send => match request {
                    Some(request) if self.is_unhurried && request.entries.is_empty() => self.hold(request),
                    Some(request) => {
                        self.held = None;
                        self.send(request).await;
                    }
                    None => self.input_ended = true,
                },
                _ = self.readers.changed(), if is_holding => self.is_unhurried = false,
                () = &mut self.hold_timer, if is_holding => self.send_held().await,
            }
        }
    }

    fn on_response(
        &mut self,
        response: Result<Frame, ConnectionError>,
    ) -> Result<Reply, ConnectionError> {
        self.window_bytes -= self.window.pop_front().map_or(0, |first| first.bytes);
        let frame = response?;
        self.is_unhurried = frame.is_unhurried();
        Reply::decode(frame.body).map_err(|_| ConnectionError::Broken(self.link.peer))
    }

    /// A newer position replaces an older one, and keeps its deadline. The deadlines of all groups of a connection are
    /// aligned, so that their positions share one write.
    fn hold(&mut self, request: Request) {
        if self.held.replace(request).is_some() {
            return;
        }
        let origin = self.link.data.created_at;
        let periods = origin.elapsed().as_millis() as u64 / HOLD_MS;
        let deadline = origin + Duration::from_millis((periods + 2) * HOLD_MS);
        if self.hold_timer.deadline() != deadline {
            self.hold_timer.as_mut().reset(deadline);
        }
    }

    async fn send_held(&mut self) {
        if let Some(request) = self.held.take() {
            self.send(request).await;
        }
    }

    async fn send(&mut self, request: Request) {
        let body = encode_append(&request);
        let bytes = body.len();
        let (connection, kind) = match self.kind {
            // Metadata is excluded, because all nodes wait for its changes.
            FrameKind::Append
                if request.entries.is_empty() && self.group != RaftGroupId::METADATA =>
            {
                (&self.link.data, FrameKind::Commit)
            }
            FrameKind::Append => (&self.link.data, FrameKind::Append),
            kind => (&self.link.control, kind),
        };
        let response = connection
            .send(kind, self.group, self.append_stream, body)
            .await;
        self.window_bytes += bytes;
        let transfer_ms = self.window_bytes / SLOW_LINK_BYTES_PER_MS;
        self.window.push_back(InFlight {
            response,
            deadline: Instant::now() + self.timeout + Duration::from_millis(transfer_ms as u64),
            bytes,
        });
    }
}

/// Never returns if the window is empty. It is safe to cancel this call.
async fn first_response(
    window: &mut VecDeque<InFlight>,
    timer: Pin<&mut Sleep>,
) -> Result<Frame, ConnectionError> {
    let Some(first) = window.front_mut() else {
        return pending().await;
    };
    match &mut first.response {
        Ok(response) => response.until(first.deadline, timer).await,
        Err(error) => Err(error.clone()),
    }
}
