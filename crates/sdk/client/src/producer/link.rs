//! A produce stream to one node, shared by all partitions that the node leads.
//!
//! Requests are sent in the order in which they are submitted. When the stream breaks, all requests without a
//! response fail with the reason, and the link cannot be used any more.
//!
//! A node that loses power does not close its connections. If responses are overdue, the client therefore asks
//! other nodes. Once they report another leader for a partition that waits, the link is closed.

use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;
use std::time::Duration;

use flotilla_protocol::{ApiError, call_produce_stream, v1};
use flotilla_types::{ErrorCode, Offset, PartitionIndex, Timestamp, TopicName};
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep, sleep_until};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::task::AbortOnDropHandle;

use crate::channels::{is_unconnected, read_status};
use crate::cluster_view::ClusterView;
use crate::core::Core;
use crate::metadata::RequestTarget;
use crate::{NodeChannel, Routing};

/// Maximum number of requests that wait for HTTP/2 flow control. Their total size is limited by the producers'
/// buffers.
const REQUESTS_QUEUED_MAX: usize = 64;
/// Additional time for a node to respond, on top of the timeout of a request: a quarter of the timeout, within
/// these bounds.
const GRACE_MIN: Duration = Duration::from_millis(250);
const GRACE_MAX: Duration = Duration::from_secs(2);
/// Interval at which an idle link checks for overdue responses.
const WATCH_INTERVAL: Duration = Duration::from_millis(500);
/// Time without a response after which other nodes are asked about the node.
const DOUBT: Duration = Duration::from_millis(700);
/// By this time, the nodes have replaced a leader that is silent.
const ELECTION_TIME: Duration = Duration::from_secs(3);
/// Interval at which other nodes are asked. After the time of an election, it increases while they report that the node still
/// leads.
const DOUBT_INTERVAL_MIN: Duration = Duration::from_millis(100);
const DOUBT_INTERVAL_MAX: Duration = Duration::from_secs(2);

pub(super) type AppendResult = Result<BatchReceipt, ApiError>;

/// A batch that a majority of the replicas has on disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoredBatch {
    pub base_offset: Offset,
    /// The timestamp of its records, if the leader has replaced that of the producer.
    pub append_time: Option<Timestamp>,
}

/// The response to a stored batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct BatchReceipt {
    pub batch: StoredBatch,
    /// The log start offset of the partition. Nodes of earlier releases do not send it.
    pub log_start: Option<Offset>,
    /// Whether quotas currently delay the writes of the producer.
    pub is_throttled: bool,
}

/// Number of links to one node for partitions that other nodes lead.
const LINKS_THROUGH_MAX: u64 = 64;

/// The links of one producer. For partitions that are forwarded through a node, there are separate links. A
/// node accepts a limited number of pending requests per link, so several links reduce the number of
/// partitions that are blocked by an unavailable one.
pub(super) struct Links {
    core: Arc<Core>,
    links: Mutex<HashMap<(RequestTarget, u64), Arc<Link>>>,
    /// When a node last stored a batch of the producer while a quota delayed it.
    throttled_at: Mutex<Option<Instant>>,
}

impl Links {
    pub(super) fn new(core: Arc<Core>) -> Self {
        Self {
            core,
            links: Mutex::new(HashMap::new()),
            throttled_at: Mutex::new(None),
        }
    }

    pub(super) fn note_throttled(&self) {
        *self.throttled_at.lock() = Some(Instant::now());
    }

    /// When the delivery timeout of a batch begins. Batches do not expire while they wait behind others that a quota delays.
    pub(super) fn timeout_start(&self, opened_at: Instant) -> Instant {
        let throttled_at = *self.throttled_at.lock();
        throttled_at.map_or(opened_at, |at| at.max(opened_at))
    }

    /// Returns the link for this route and partition. Creates a new one if there is none or it is broken.
    pub(super) fn get(
        &self,
        route: &RequestTarget,
        place: (&TopicName, PartitionIndex),
    ) -> Result<Arc<Link>, ApiError> {
        let key = (route.clone(), share_of(route, place));
        let mut links = self.links.lock();
        if let Some(link) = links.get(&key)
            && !link.is_broken()
        {
            return Ok(Arc::clone(link));
        }
        let channel = (self.core.channels.get(&route.address))
            .map_err(|error| ApiError::new(ErrorCode::LeaderNotAvailable, error.to_string()))?;
        let link = Arc::new(Link::open(channel, route.clone(), Arc::clone(&self.core)));
        links.retain(|_, link| !link.is_broken());
        links.insert(key, Arc::clone(&link));
        Ok(link)
    }
}

/// Always the same for a partition, so that its batches keep their order.
fn share_of(route: &RequestTarget, place: (&TopicName, PartitionIndex)) -> u64 {
    if route.no_forward {
        return 0;
    }
    let mut hasher = DefaultHasher::new();
    place.hash(&mut hasher);
    hasher.finish() % LINKS_THROUGH_MAX
}

pub(super) struct Link {
    requests: mpsc::Sender<v1::ProduceRequest>,
    pending: Arc<Mutex<Pending>>,
    _reader: AbortOnDropHandle<()>,
}

enum Pending {
    Open {
        next_id: u64,
        waiters: HashMap<u64, Waiter>,
        /// When the last response arrived, or when waiting for the next one began.
        silent_since: Instant,
    },
    Broken(ApiError),
}

struct Waiter {
    outcome: oneshot::Sender<AppendResult>,
    deadline: Instant,
    timeout: Duration,
    topic: String,
    partition: Option<u32>,
}

impl Link {
    pub(super) fn open(channel: NodeChannel, route: RequestTarget, core: Arc<Core>) -> Self {
        let (requests, queue) = mpsc::channel(REQUESTS_QUEUED_MAX);
        let pending = Arc::new(Mutex::new(Pending::Open {
            next_id: 0,
            waiters: HashMap::new(),
            silent_since: Instant::now(),
        }));
        let reader = tokio::spawn({
            let pending = Arc::clone(&pending);
            async move {
                let is_detour = !route.no_forward && core.config.routing == Routing::ToLeaders;
                let address = route.address;
                let error = tokio::select! {
                    error = serve(&address, &core, channel, queue, &pending) => error,
                    () = overdue(&pending) => ApiError::new(
                        ErrorCode::ResultUnknown,
                        format!("node {address} does not answer in time"),
                    ),
                    () = superseded(&address, &core, &pending), if route.no_forward => ApiError::new(
                        ErrorCode::ResultUnknown,
                        format!("node {address} does not answer, and another node leads now"),
                    ),
                    () = unresponsive(&address, &core, &pending), if is_detour => ApiError::new(
                        ErrorCode::ResultUnknown,
                        format!("node {address} does not answer"),
                    ),
                };
                pending.lock().break_with(&error);
            }
        });
        Self {
            requests,
            pending,
            _reader: AbortOnDropHandle::new(reader),
        }
    }

    pub(super) fn is_broken(&self) -> bool {
        matches!(*self.pending.lock(), Pending::Broken(_))
    }

    /// Sends a request and returns a receiver for its response. Waits while the node accepts no more requests.
    /// Sets the request's `correlation_id`.
    pub(super) async fn submit(
        &self,
        mut request: v1::ProduceRequest,
    ) -> Result<oneshot::Receiver<AppendResult>, ApiError> {
        let (outcome, receiver) = oneshot::channel();
        let timeout = Duration::from_millis(request.timeout_ms.into());
        let timeout = timeout + (timeout / 4).clamp(GRACE_MIN, GRACE_MAX);
        let waiter = Waiter {
            outcome,
            deadline: Instant::now() + timeout,
            timeout,
            topic: request.topic.clone(),
            partition: request.partition,
        };
        request.correlation_id = self.pending.lock().register(waiter)?;
        // If the stream has ended meanwhile, the reader completes the request with an error.
        let _ = self.requests.send(request).await;
        Ok(receiver)
    }
}

impl Pending {
    fn register(&mut self, waiter: Waiter) -> Result<u64, ApiError> {
        match self {
            Self::Broken(error) => Err(error.clone()),
            Self::Open {
                next_id,
                waiters,
                silent_since,
            } => {
                if waiters.is_empty() {
                    *silent_since = Instant::now();
                }
                let id = *next_id;
                *next_id += 1;
                waiters.insert(id, waiter);
                Ok(id)
            }
        }
    }

    fn on_response(&mut self, response: v1::ProduceResponse) {
        let Self::Open {
            waiters,
            silent_since,
            ..
        } = self
        else {
            return;
        };
        *silent_since = Instant::now();
        let Some(waiter) = waiters.remove(&response.correlation_id) else {
            return;
        };
        let is_throttled = response.throttle_ms > 0;
        if is_throttled {
            // The node works, and the other requests wait for their turn.
            for waiter in waiters.values_mut() {
                waiter.deadline = *silent_since + waiter.timeout;
            }
        }
        let outcome = match response.error {
            Some(error) => Err(error.into()),
            None => Ok(BatchReceipt {
                batch: StoredBatch {
                    base_offset: Offset::new(response.base_offset),
                    append_time: response.append_time_ms.map(Timestamp::from_millis),
                },
                log_start: response.log_start_offset.map(Offset::new),
                is_throttled,
            }),
        };
        // Fails if the producer was dropped.
        let _ = waiter.outcome.send(outcome);
    }

    fn break_with(&mut self, error: &ApiError) {
        if let Self::Open { waiters, .. } = std::mem::replace(self, Self::Broken(error.clone())) {
            for waiter in waiters.into_values() {
                let _ = waiter.outcome.send(Err(error.clone()));
            }
        }
    }

    /// For how long responses have been due while none has arrived.
    fn silence(&self) -> Duration {
        match self {
            Self::Open {
                waiters,
                silent_since,
                ..
            } if !waiters.is_empty() => silent_since.elapsed(),
            Self::Open { .. } | Self::Broken(_) => Duration::ZERO,
        }
    }

    /// Whether a request waits for a partition whose leader is known to be at another address.
    fn awaits_former_leader(&self, view: &ClusterView, address: &str) -> bool {
        let Self::Open { waiters, .. } = self else {
            return false;
        };
        let mut leaders = waiters.values().filter_map(|waiter| {
            let topic = TopicName::parse(&waiter.topic).ok()?;
            view.leader_address(&topic, PartitionIndex::new(waiter.partition?))
                .ok()?
        });
        leaders.any(|leader| leader != address)
    }

    fn earliest_deadline(&self) -> Option<Instant> {
        match self {
            Self::Open { waiters, .. } => waiters.values().map(|waiter| waiter.deadline).min(),
            Self::Broken(_) => None,
        }
    }
}

/// Runs the stream until it ends, and returns the reason.
async fn serve(
    address: &str,
    core: &Core,
    channel: NodeChannel,
    queue: mpsc::Receiver<v1::ProduceRequest>,
    pending: &Mutex<Pending>,
) -> ApiError {
    let requests = tonic::Request::new(ReceiverStream::new(queue));
    let mut responses = match call_produce_stream(channel, requests).await {
        Ok(responses) => responses,
        Err(status) => {
            if is_unconnected(&status) {
                core.metadata.note_unreachable(address);
            }
            return read_status(address, &status);
        }
    };
    loop {
        match responses.message().await {
            Ok(Some(response)) => pending.lock().on_response(response),
            Ok(None) => {
                return ApiError::new(ErrorCode::ResultUnknown, "the node closed the stream");
            }
            Err(status) => return stream_error(address, &status),
        }
    }
}

/// The status applies to the stream, so it is never definite for the requests: some of those without a response
/// may have been applied.
fn stream_error(address: &str, status: &tonic::Status) -> ApiError {
    let error = read_status(address, status);
    if error.code.is_definite() {
        ApiError::new(ErrorCode::ResultUnknown, error.message)
    } else {
        error
    }
}

/// Returns when the node does not respond, and other nodes report that it has been replaced. It may still be named as the leader
/// of partitions without a majority, which must not hold up the others.
async fn superseded(address: &str, core: &Core, pending: &Mutex<Pending>) {
    let mut pause = DOUBT_INTERVAL_MIN;
    loop {
        let silence = pending.lock().silence();
        if silence < DOUBT {
            pause = DOUBT_INTERVAL_MIN;
            sleep(DOUBT.saturating_sub(silence)).await;
            continue;
        }
        let deadline = Instant::now() + core.config.attempt_timeout;
        let leads = core.metadata.still_leads(address, deadline).await;
        let is_replaced = !leads
            || pending
                .lock()
                .awaits_former_leader(&core.metadata.view(), address);
        // The node may have responded in the meantime.
        if is_replaced && pending.lock().silence() >= DOUBT {
            // Partitions whose election has not ended must not wait for this node a second time.
            core.metadata.note_unreachable(address);
            return;
        }
        if silence >= ELECTION_TIME {
            pause = (2 * pause).min(DOUBT_INTERVAL_MAX);
        }
        sleep(pause).await;
    }
}

/// Returns when a node that forwards requests does not respond to a probe either. No change of a leader would show that it hangs.
async fn unresponsive(address: &str, core: &Core, pending: &Mutex<Pending>) {
    loop {
        let silence = pending.lock().silence();
        if silence < DOUBT {
            sleep(DOUBT.saturating_sub(silence)).await;
        } else if core.metadata.responds(address).await {
            sleep(DOUBT).await;
        } else if pending.lock().silence() >= DOUBT {
            return;
        }
    }
}

/// Returns when a request has exceeded its timeout.
async fn overdue(pending: &Mutex<Pending>) {
    loop {
        let earliest = pending.lock().earliest_deadline();
        match earliest {
            Some(deadline) if deadline <= Instant::now() => return,
            Some(deadline) => sleep_until(deadline).await,
            None => sleep(WATCH_INTERVAL).await,
        }
    }
}
