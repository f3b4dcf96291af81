//! One long-lived connection to a peer, shared by all groups.
//!
//! A task owns the connection. It connects, exchanges greetings, sends queued requests and returns the responses to
//! the callers. When the connection fails, all pending requests fail immediately, and the task reconnects until the
//! connection is dropped. The total size of the requests is limited: callers wait until there is capacity.

use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use flotilla_net::memory::budget;
use flotilla_net::{Conditions, when_woken};
use flotilla_protocol::Pieces;
use flotilla_protocol::internal::Hello;
use flotilla_types::{NodeId, RaftGroupId};
use parking_lot::Mutex;
use rustc_hash::FxHashMap;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot, watch};
use tokio::time::{Instant, MissedTickBehavior, Sleep, interval_at, sleep};

use super::connector::{Connector, Destination};
use super::frame::{Frame, FrameKind, OutgoingFrame};
use super::hello::Credentials;
use super::opening::{OpenError, connect_timeout, open};
use super::outage::{self, Outage};
use super::queue::{self, FrameQueue, FrameSender, has_priority};
use super::trust;
use super::wire::{Frames, Reader, SILENCE_USUAL, WireError, Writer};
use crate::runtime::{COLLECTING_PASSES_MAX, run_ready_tasks};

/// Maximum bytes of the pending requests of each priority to one peer, and their maximum share of the memory of the node.
const IN_FLIGHT_BYTES_MAX: usize = 64 << 20;
const IN_FLIGHT_DIVISOR: usize = 32;
/// Frames are written when they reach this size together, or when the queue is empty.
const WRITE_BYTES: usize = 256 << 10;
/// Minimum time between two writes that contain only frames that are not urgent, so that most of these frames are
/// written together with others. The response to a heartbeat may be needed by a leader, so the delay on the control
/// connection is shorter.
pub(crate) const WRITE_DELAY: Duration = Duration::from_millis(5);
const CONTROL_WRITE_DELAY: Duration = Duration::from_millis(1);
/// Pauses between attempts to connect. The first ones are short, for a peer that restarts.
const RECONNECT_DELAYS_MS: [u64; 5] = [20, 50, 100, 200, 400];

/// The purpose of a connection to a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ConnectionKind {
    /// For small and urgent messages.
    Control,
    /// For log entries. They are large and must not delay the control connection.
    Data,
    /// For one snapshot, or for probes.
    Separate,
}

/// The state of the connection to a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LinkState {
    Up,
    /// Not connected. The cause may be the network.
    Down,
    /// The machine of the peer refuses the connection: the process has ended.
    Gone,
}

/// Why a request has no response.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ConnectionError {
    #[error("node {0} is not connected")]
    NotConnected(NodeId),
    #[error("the connection to node {0} failed before it responded")]
    Broken(NodeId),
    #[error("node {0} did not respond in time")]
    Timeout(NodeId),
}

/// The sending side of a connection. The task of the connection ends when it is dropped.
pub(crate) struct PeerConnection {
    peer: NodeId,
    queue: FrameSender,
    shared: Arc<Shared>,
    room: Arc<Semaphore>,
    priority_room: Arc<Semaphore>,
    room_bytes: usize,
    pub(super) created_at: Instant,
}

struct Shared {
    next_request: AtomicU64,
    state: watch::Sender<LinkState>,
    /// Changes when the peer announces a reader.
    readers: watch::Sender<()>,
    waiting: Mutex<FxHashMap<u64, Waiting>>,
    /// The greeting of the peer, or why the greetings failed. `None` if the peer was not reached.
    greeting: Mutex<Option<Result<Hello, String>>>,
}

struct Waiting {
    sender: oneshot::Sender<Result<Frame, ConnectionError>>,
    _room: OwnedSemaphorePermit,
}

/// The parameters that the task of a connection needs to connect.
#[derive(Clone)]
pub(crate) struct Dialer {
    pub(crate) peer: NodeId,
    pub(crate) kind: ConnectionKind,
    pub(crate) address: watch::Receiver<String>,
    pub(crate) conditions: Conditions,
    pub(crate) connector: Arc<dyn Connector>,
    pub(crate) credentials: Arc<Credentials>,
}

/// A pending response. Dropping it cancels the request.
pub(crate) struct PendingResponse {
    peer: NodeId,
    request: u64,
    shared: Arc<Shared>,
    receiver: oneshot::Receiver<Result<Frame, ConnectionError>>,
}

impl PeerConnection {
    /// Returns the connection and the task that serves it. The caller must spawn the task.
    pub(crate) fn new(dialer: Dialer) -> (Self, impl Future<Output = ()> + Send) {
        let (queue, queued) = queue::channel();
        let (state, _) = watch::channel(LinkState::Down);
        let shared = Arc::new(Shared {
            next_request: AtomicU64::new(1),
            state,
            readers: watch::Sender::new(()),
            waiting: Mutex::default(),
            greeting: Mutex::default(),
        });
        let room_bytes = budget().buffer_bytes(IN_FLIGHT_DIVISOR, IN_FLIGHT_BYTES_MAX);
        let connection = Self {
            peer: dialer.peer,
            queue,
            shared: shared.clone(),
            room: Arc::new(Semaphore::new(room_bytes)),
            priority_room: Arc::new(Semaphore::new(room_bytes)),
            room_bytes,
            created_at: Instant::now(),
        };
        (connection, run(dialer, queued, shared))
    }

    pub(crate) fn state(&self) -> watch::Receiver<LinkState> {
        self.shared.state.subscribe()
    }

    /// Changes when a reader begins to wait at a replica of the peer, of any group.
    pub(super) fn watch_readers(&self) -> watch::Receiver<()> {
        self.shared.readers.subscribe()
    }

    /// The greeting with which the peer responded to the last attempt to connect.
    pub(crate) fn greeting(&self) -> Option<Hello> {
        self.shared.greeting.lock().clone()?.ok()
    }

    /// Why the nodes refused each other at the last attempt to connect.
    pub(crate) fn refusal(&self) -> Option<String> {
        self.shared.greeting.lock().clone()?.err()
    }

    /// Waits until the peer is connected.
    pub(crate) async fn wait_up(&self) {
        // This cannot fail: the sender is a field of this connection.
        let _ = self.state().wait_for(|now| *now == LinkState::Up).await;
    }

    pub(crate) async fn ping(&self, body: Bytes) -> Result<PendingResponse, ConnectionError> {
        self.send(FrameKind::Ping, RaftGroupId::METADATA, 0, body)
            .await
    }

    /// Queues a request. Waits only for capacity in the queue.
    pub(crate) async fn send(
        &self,
        kind: FrameKind,
        group: RaftGroupId,
        append_stream: u64,
        body: impl Into<Pieces>,
    ) -> Result<PendingResponse, ConnectionError> {
        let not_connected = || ConnectionError::NotConnected(self.peer);
        if *self.shared.state.borrow() != LinkState::Up {
            return Err(not_connected());
        }
        let body = body.into();
        let bytes = body.len().clamp(1, self.room_bytes) as u32;
        let room = if has_priority(group) {
            &self.priority_room
        } else {
            &self.room
        };
        let room = room
            .clone()
            .acquire_many_owned(bytes)
            .await
            .map_err(|_| not_connected())?;
        let request = self.shared.next_request.fetch_add(1, Ordering::Relaxed);
        let (sender, receiver) = oneshot::channel();
        let waiting = Waiting {
            sender,
            _room: room,
        };
        self.shared.waiting.lock().insert(request, waiting);
        let pending = PendingResponse {
            peer: self.peer,
            request,
            shared: self.shared.clone(),
            receiver,
        };
        let frame = Frame {
            kind,
            group,
            request,
            append_stream,
            can_wait: kind.can_wait(),
            body,
        };
        self.queue.send(frame).await.map_err(|_| not_connected())?;
        Ok(pending)
    }
}

impl PendingResponse {
    pub(crate) async fn within(mut self, timeout: Duration) -> Result<Bytes, ConnectionError> {
        let deadline = Instant::now() + timeout;
        let timer = pin!(tokio::time::sleep_until(deadline));
        let response = self.until(deadline, timer).await;
        response.map(|frame| frame.body)
    }

    /// `timer` must not expire later than `deadline`. It is moved only when it expires, so that many requests can share it.
    /// It is safe to cancel this call. It must not be repeated after it has returned.
    pub(super) async fn until(
        &mut self,
        deadline: Instant,
        mut timer: Pin<&mut Sleep>,
    ) -> Result<Frame, ConnectionError> {
        let peer = self.peer;
        loop {
            tokio::select! {
                biased;
                response = &mut self.receiver => return response.unwrap_or(Err(ConnectionError::Broken(peer))),
                () = timer.as_mut() => {}
            }
            if timer.deadline() >= deadline {
                return Err(ConnectionError::Timeout(peer));
            }
            timer.as_mut().reset(deadline);
        }
    }
}

impl Drop for PendingResponse {
    fn drop(&mut self) {
        self.shared.waiting.lock().remove(&self.request);
    }
}

impl Shared {
    fn on_response(&self, frame: Frame) {
        if frame.announces_reader() {
            self.readers.send_replace(());
            return;
        }
        // No caller waits for the late response to a cancelled request.
        if let Some(waiting) = self.waiting.lock().remove(&frame.request) {
            let _ = waiting.sender.send(Ok(frame));
        }
    }

    fn fail(&self, request: u64, peer: NodeId) {
        if let Some(waiting) = self.waiting.lock().remove(&request) {
            let _ = waiting.sender.send(Err(ConnectionError::Broken(peer)));
        }
    }

    fn fail_all(&self, peer: NodeId) {
        self.state.send_replace(LinkState::Down);
        let waiting = std::mem::take(&mut *self.waiting.lock());
        for (_, waiting) in waiting {
            let _ = waiting.sender.send(Err(ConnectionError::Broken(peer)));
        }
    }
}

/// Connects, serves the connection and reconnects, until the connection is dropped.
async fn run(mut dialer: Dialer, mut queued: FrameQueue, shared: Arc<Shared>) {
    let mut attempt = 0;
    let mut error_log = ErrorLog::default();
    while !queued.is_closed() {
        let address = dialer.address.borrow_and_update().clone();
        let to = Destination {
            node: Some(dialer.peer),
            address: &address,
        };
        let opening = open(&*dialer.connector, &dialer.credentials, to);
        let opened = tokio::select! {
            opened = tokio::time::timeout(connect_timeout(attempt), opening) => opened,
            // An old address may not respond at all.
            Ok(()) = dialer.address.changed() => continue,
        };
        match opened {
            Ok(Ok((hello, reader, writer))) => {
                attempt = 0;
                let parted = pin!(dialer.credentials.affiliation.parted_from(hello.founding));
                *shared.greeting.lock() = Some(Ok(hello));
                error_log.end(&dialer);
                tracing::debug!(peer = %dialer.peer, connection = ?dialer.kind, "connected to a peer");
                shared.state.send_replace(LinkState::Up);
                let delay = match dialer.kind {
                    ConnectionKind::Control => CONTROL_WRITE_DELAY,
                    ConnectionKind::Data | ConnectionKind::Separate => WRITE_DELAY,
                };
                let batcher = WriteBatcher::new(&mut queued, delay);
                let ended = tokio::select! {
                    biased;
                    () = when_woken(parted) => Ok(()),
                    ended = serve(batcher, reader, writer, &shared) => ended,
                };
                shared.fail_all(dialer.peer);
                tracing::debug!(peer = %dialer.peer, connection = ?dialer.kind, ?ended, "disconnected from a peer");
            }
            Ok(Err(error)) => {
                *shared.greeting.lock() = error.refusal().map(Err);
                error_log.note(&dialer, &error);
                let state = if error.is_refused() {
                    LinkState::Gone
                } else {
                    LinkState::Down
                };
                shared.state.send_replace(state);
            }
            Err(_) => {
                *shared.greeting.lock() = None;
                error_log.note(&dialer, &OpenError::Silent);
                shared.state.send_replace(LinkState::Down);
            }
        }
        // These requests were queued for the old connection, so they fail with it.
        while let Ok(frame) = queued.try_recv() {
            shared.fail(frame.request, dialer.peer);
        }
        let pause = RECONNECT_DELAYS_MS[attempt.min(RECONNECT_DELAYS_MS.len() - 1)];
        attempt += 1;
        tokio::select! {
            () = sleep(Duration::from_millis(pause)) => {}
            changed = dialer.address.changed() => if changed.is_err() { return },
        }
    }
}

/// Limits the log messages while there is no connection, so that not every attempt is logged.
#[derive(Default)]
struct ErrorLog {
    outage: Outage,
}

impl ErrorLog {
    fn note(&mut self, dialer: &Dialer, error: &OpenError) {
        tracing::debug!(peer = %dialer.peer, connection = ?dialer.kind, %error, "cannot connect");
        if let Some(cause) = error.tls_failure() {
            trust::note_failure(
                &dialer.conditions,
                dialer.peer,
                &dialer.address.borrow(),
                cause,
            );
        } else if let Some(reason) = error.refusal() {
            let address = dialer.address.borrow();
            trust::note_refusal(&dialer.conditions, dialer.peer, &address, &reason);
        } else if dialer.kind == ConnectionKind::Control {
            // Only one of the connections to a peer logs the outage.
            let address = dialer.address.borrow().clone();
            self.outage
                .note(dialer.peer, &address, &outage::reason(error));
        }
    }

    fn end(&mut self, dialer: &Dialer) {
        trust::note_success(&dialer.conditions, dialer.peer);
        self.outage.end(dialer.peer);
    }
}

/// Transfers frames until one direction ends.
async fn serve(
    mut queued: WriteBatcher<'_>,
    mut reader: Reader,
    mut writer: Writer,
    shared: &Shared,
) -> Result<(), WireError> {
    let sending = async {
        // A running peer responds to pings regardless of the state of its disk and groups.
        let mut pings = interval_at(Instant::now() + SILENCE_USUAL, SILENCE_USUAL);
        pings.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let frames = tokio::select! {
                biased;
                _ = pings.tick() => OutgoingFrame::notice(FrameKind::Ping, Bytes::new()).into(),
                first = queued.first() => match first {
                    Some(first) => queued.gather(first).await,
                    None => return Ok(()),
                },
            };
            writer.send(frames).await?;
        }
    };
    let receiving = async {
        while let Some(frame) = reader.next().await? {
            shared.on_response(frame);
        }
        Ok(())
    };
    tokio::pin!(sending, receiving);
    tokio::select! {
        ended = when_woken(sending) => ended,
        ended = when_woken(receiving) => ended,
    }
}

/// Collects frames that are written together.
pub(crate) struct WriteBatcher<'q> {
    queued: &'q mut FrameQueue,
    delay: Duration,
    /// Frames that are not urgent are not written alone before this time. On a connection that was quiet, it has
    /// passed, and they are sent at once.
    timer: Pin<Box<Sleep>>,
}

impl<'q> WriteBatcher<'q> {
    pub(crate) fn new(queued: &'q mut FrameQueue, delay: Duration) -> Self {
        Self {
            queued,
            delay,
            timer: Box::pin(sleep(delay)),
        }
    }

    /// Returns the first frame of a write, or `None` at the end. It is safe to cancel this call: no frame is lost.
    pub(crate) async fn first(&mut self) -> Option<OutgoingFrame> {
        self.queued.recv().await
    }

    /// Returns the frame together with the frames queued behind it, and those that ready tasks are about to queue. If none
    /// of them is urgent, and such frames were written a moment ago, waits for more.
    pub(crate) async fn gather(&mut self, first: OutgoingFrame) -> Frames {
        let mut can_wait = first.can_wait;
        let mut frames = Frames::from(first);
        let mut passes = 0;
        while frames.len() < WRITE_BYTES {
            let next = match self.queued.try_recv() {
                Ok(frame) => Some(frame),
                Err(_) if can_wait => self.wait().await,
                Err(_) if passes < COLLECTING_PASSES_MAX => {
                    passes += 1;
                    run_ready_tasks().await;
                    self.queued.try_recv().ok()
                }
                Err(_) => None,
            };
            let Some(next) = next else { break };
            can_wait &= next.can_wait;
            frames.push(next);
        }
        frames
    }

    async fn wait(&mut self) -> Option<OutgoingFrame> {
        tokio::select! {
            biased;
            next = self.queued.recv() => next,
            () = &mut self.timer => {
                self.timer.as_mut().reset(Instant::now() + self.delay);
                None
            }
        }
    }
}
