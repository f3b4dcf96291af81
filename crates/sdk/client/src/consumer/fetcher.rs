//! The fetcher task of one partition: keeps a fetch stream open, preferably to the leader or to a replica in
//! the zone of the client, and forwards the records.

use std::mem::take;
use std::sync::Arc;
use std::time::Duration;

use flotilla_batch::BatchError;
use flotilla_protocol::{ApiError, FetchResponses, OffsetSpec, v1};
use flotilla_types::{ErrorCode, Offset, TopicId};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::{Instant, timeout};
use tonic::Response;
use tracing::debug;

use super::config::{ConsumerConfig, OutOfRange, Until};
use super::fetched::{Assignment, Batches, Event, Fetched};
use super::near::NearReplica;
use crate::awake::AwakeClock;
use crate::backoff::Backoff;
use crate::channels::{Channels, is_unconnected, read_status};
use crate::core::{Core, copies};
use crate::deadline;
use crate::fetch;
use crate::metadata::{RequestTarget, UNKNOWN_TOPIC_TIMEOUT};
use crate::{ClientError, PartitionName};

/// Maximum time between two responses of a node on an open stream, or a quarter of `retry_timeout` if that is
/// shorter. After twice this time, the stream is considered broken.
const SILENCE_MAX: Duration = Duration::from_secs(5);
const SILENCE_MIN: Duration = Duration::from_millis(100);
/// Minimum timeout for a metadata request.
const LOOK_UP_MIN: Duration = Duration::from_millis(250);
/// How long a consumer in the process of a node keeps a response that does not fit into its prefetch budget.
const LOCAL_HOLD_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) struct Fetcher {
    pub(super) core: Arc<Core>,
    /// Used only by this consumer.
    pub(super) channels: Arc<Channels>,
    pub(super) config: ConsumerConfig,
    pub(super) source: PartitionName,
    pub(super) assignment: Assignment,
    /// Id of the topic. Another topic with the same name is not read. Known after the first metadata request.
    pub(super) topic_id: Option<TopicId>,
    /// The position at which to continue.
    pub(super) position: OffsetSpec,
    /// The latest recovery of the cluster from a lost majority, as of the last response.
    pub(super) last_recovery: Option<u64>,
    /// The offset that the start position resolved to, as reported to the consumer.
    pub(super) located: Option<Offset>,
    /// The node that was used last.
    pub(super) node: Option<String>,
    pub(super) near: NearReplica,
    /// The end offset, once it is known.
    pub(super) end: Option<Offset>,
    pub(super) output: mpsc::Sender<Fetched>,
    pub(super) budget: Arc<Semaphore>,
    /// The node runs in this process, so a response that waits here uses its memory.
    pub(super) is_local: bool,
    /// A part of the budget that is already taken for the next stream.
    pub(super) room: Option<OwnedSemaphorePermit>,
    pub(super) backoff: Backoff,
    /// Time of the first failure since the last response.
    pub(super) failing_since: Option<Instant>,
    pub(super) clock: Arc<AwakeClock>,
    /// Time of the last response or of the last reported failure, by the clock that excludes pauses of this
    /// process.
    pub(super) quiet_since: Duration,
}

/// Why a stream ended before its end position.
enum Break {
    /// The node returned an error, or the connection broke.
    Failed(ApiError),
    /// The leader can now be reached directly, or a near replica was found.
    Turned,
    /// A response of this size was discarded, because the consumer is not polled.
    NoRoom(usize),
    /// A received batch is invalid.
    Unsound(BatchError),
    /// The consumer no longer needs the records.
    ConsumerGone,
}

impl From<ApiError> for Break {
    fn from(error: ApiError) -> Self {
        Self::Failed(error)
    }
}

impl Fetcher {
    pub(super) async fn run(mut self) {
        let end = loop {
            match self.fetch().await {
                Ok(()) => break None,
                Err(Break::Turned) => {}
                Err(Break::NoRoom(bytes)) => {
                    self.room = Some(self.reserve(bytes).await);
                    self.note_progress();
                }
                Err(Break::ConsumerGone) => return,
                Err(Break::Unsound(error)) => break Some(error.into()),
                Err(Break::Failed(error)) => match self.recover(error).await {
                    Ok(()) | Err(Break::Turned | Break::NoRoom(_)) => {}
                    Err(Break::Failed(error)) => break Some(error.into()),
                    Err(Break::Unsound(error)) => break Some(error.into()),
                    Err(Break::ConsumerGone) => return,
                },
            }
        };
        // Fails if the consumer was dropped.
        let _ = self.hand_over(Event::End(end)).await;
    }

    /// Fetches until the end position is reached.
    async fn fetch(&mut self) -> Result<(), Break> {
        let mut room = self.room.take();
        let (route, opened) = self.open().await?;
        let mut is_first_of_copy = copies::missing_majority(&opened).is_some();
        let mut responses = copies::accept(opened);
        loop {
            let response = timeout(2 * self.silence_max(), responses.message()).await;
            match response {
                Ok(Ok(Some(response))) => {
                    // A copy without a majority responds each time, also when it has nothing more. That is no progress.
                    let is_progress = !take(&mut is_first_of_copy) || !response.batches.is_empty();
                    self.on_response(response, room.take()).await?;
                    if is_progress {
                        self.note_progress();
                    }
                }
                Ok(Ok(None)) if self.has_reached_end() => return Ok(()),
                Ok(Ok(None)) => return Err(broken("the node closed the stream")),
                Ok(Err(status)) => return Err(read_status(&route.address, &status).into()),
                Err(_) => return Err(broken("the node has stopped responding")),
            }
            // End the detour through another node as soon as the leader can be reached directly.
            if !route.no_forward && self.reaches_leader() && !self.has_reached_end() {
                return Err(Break::Turned);
            }
            if !self.has_reached_end() && self.near.find(&self.core, &self.source).await {
                return Err(Break::Turned);
            }
        }
    }

    fn reaches_leader(&self) -> bool {
        let PartitionName { topic, partition } = &self.source;
        let route = self.core.metadata.route(topic, *partition);
        matches!(route, Ok(Some(route)) if route.no_forward)
    }

    /// Opens the stream, and returns which node it uses.
    async fn open(&mut self) -> Result<(RequestTarget, Response<FetchResponses>), ApiError> {
        let PartitionName { topic, partition } = &self.source;
        let metadata = &self.core.metadata;
        let view = metadata.topic(topic, self.look_up_deadline()).await;
        let id = view.map_err(ClientError::into_api_error)?.id();
        if *self.topic_id.get_or_insert(id) != id {
            return Err(ApiError::new(
                ErrorCode::UnknownTopic,
                format!("topic {topic} was deleted and created again: assign it again"),
            ));
        }
        self.node = None;
        self.near.find(&self.core, &self.source).await;
        let near = self.near.address().map(|address| RequestTarget {
            address: address.to_owned(),
            no_forward: true,
        });
        let Some(route) = near.or(metadata.route_to_read(topic, *partition)?) else {
            return Err(ApiError::new(
                ErrorCode::LeaderNotAvailable,
                format!("no leader is known for partition {topic}/{partition}"),
            ));
        };
        let address = &route.address;
        self.node = Some(address.clone());
        let channel = self
            .channels
            .get(address)
            .map_err(ClientError::into_api_error)?;
        self.is_local = channel.is_local();
        let request = self.request(route.no_forward);
        let opening = timeout(2 * self.silence_max(), fetch::open(channel, &request));
        match opening.await {
            Ok(Ok(opened)) => {
                let request = &self.request(false);
                let send = |channel, _| fetch::open(channel, request);
                let best = copies::best_response(&self.core, address, opened, &send);
                let best = Box::pin(best).await?;
                Ok((route, best))
            }
            Ok(Err(status)) => {
                if is_unconnected(&status) {
                    metadata.note_unreachable(address);
                }
                Err(read_status(address, &status))
            }
            Err(_) => Err(ApiError::new(
                ErrorCode::Timeout,
                format!("node {address} does not answer"),
            )),
        }
    }

    fn request(&self, no_forward: bool) -> v1::FetchRequest {
        let follow = match self.config.until {
            Until::Forever => true,
            Until::HighWatermark => false,
        };
        v1::FetchRequest {
            topic: self.source.topic.to_string(),
            topic_id: self.topic_id.map(TopicId::get),
            partition: self.source.partition.get(),
            start: Some(self.position.into()),
            max_bytes: self.config.fetch_bytes as u32,
            max_wait_ms: if follow {
                self.silence_max().as_millis() as u32
            } else {
                0
            },
            follow,
            end_offset: self.end.map(Offset::get),
            max_records: None,
            no_forward,
            plain_records: false,
            isolation: self.core.isolation.into(),
            accepts_transactional: true,
            accepts_gaps: true,
            last_recovery: self.last_recovery,
        }
    }

    fn silence_max(&self) -> Duration {
        (self.config.retry_timeout / 4).clamp(SILENCE_MIN, SILENCE_MAX)
    }

    /// Deadline for metadata requests: the time at which the failure would be reported to the consumer.
    fn look_up_deadline(&self) -> Instant {
        let left = self.config.retry_timeout.saturating_sub(self.quiet_for());
        deadline::after(Instant::now(), left.max(LOOK_UP_MIN))
    }

    fn quiet_for(&self) -> Duration {
        self.clock.now().saturating_sub(self.quiet_since)
    }

    fn has_reached_end(&self) -> bool {
        match (self.position, self.end) {
            (OffsetSpec::Offset(position), Some(end)) => position >= end,
            _ => false,
        }
    }

    async fn on_response(
        &mut self,
        response: v1::FetchResponse,
        room: Option<OwnedSemaphorePermit>,
    ) -> Result<(), Break> {
        self.last_recovery = Some(response.last_recovery);
        if self.config.until == Until::HighWatermark && self.end.is_none() {
            self.end = Some(Offset::new(response.high_watermark));
        }
        let start = Offset::new(response.start_offset);
        let next = Offset::new(response.next_offset);
        if !matches!(self.position, OffsetSpec::Offset(_)) && self.located != Some(start) {
            self.hand_over(Event::Located(start)).await?;
            self.located = Some(start);
        }
        let bytes = response.batches.len();
        let batches = fetch::read_batches(response.batches).map_err(Break::Unsound)?;
        let is_empty = batches.is_empty();
        if !is_empty {
            let batches = Batches {
                batches,
                start,
                next,
                log_start: Offset::new(response.log_start),
                end: self.end,
                _room: match room {
                    Some(room) => room,
                    None => self.reserve_or_discard(bytes).await?,
                },
            };
            self.hand_over(Event::Batches(batches)).await?;
        } else if next > start {
            // Everything up to there is aborted, or was removed by compaction.
            self.hand_over(Event::Located(next)).await?;
        }
        // If the first records are deleted before a record arrives, the start offset changes.
        let waits_for_first = self.position == OffsetSpec::Earliest && is_empty;
        if !waits_for_first || self.end.is_some_and(|end| next >= end) {
            self.position = OffsetSpec::Offset(next);
        }
        Ok(())
    }

    /// Called after a response is handed over, because waiting for the consumer does not count.
    fn note_progress(&mut self) {
        self.failing_since = None;
        self.backoff.reset();
        self.quiet_since = self.clock.now();
    }

    /// Waits for space in the prefetch budget. A response that is larger than the budget uses all of it.
    async fn reserve(&self, bytes: usize) -> OwnedSemaphorePermit {
        let bytes = bytes.min(self.config.prefetch_bytes) as u32;
        Arc::clone(&self.budget)
            .acquire_many_owned(bytes)
            .await
            .expect("the budget's semaphore is never closed")
    }

    /// A node has many consumers that can pause for long, such as those of subscriptions. They read a response again later.
    async fn reserve_or_discard(&self, bytes: usize) -> Result<OwnedSemaphorePermit, Break> {
        if !self.is_local {
            return Ok(self.reserve(bytes).await);
        }
        let reserved = timeout(LOCAL_HOLD_TIMEOUT, self.reserve(bytes)).await;
        reserved.map_err(|_| Break::NoRoom(bytes))
    }

    async fn hand_over(&self, event: Event) -> Result<(), Break> {
        let fetched = Fetched {
            source: self.source.clone(),
            assignment: self.assignment,
            event,
        };
        let sent = self.output.send(fetched).await;
        sent.map_err(|_| Break::ConsumerGone)
    }

    /// Prepares the next attempt, or returns the error if a retry cannot succeed.
    async fn recover(&mut self, error: ApiError) -> Result<(), Break> {
        let PartitionName { topic, partition } = &self.source;
        debug!(%topic, %partition, code = %error.code, message = error.message, "fetch failed");
        self.near.give_up();
        if error.code == ErrorCode::OffsetOutOfRange {
            self.position = match self.config.out_of_range {
                OutOfRange::Fail => return Err(error.into()),
                OutOfRange::Earliest => OffsetSpec::Earliest,
                OutOfRange::Latest => OffsetSpec::Latest,
            };
            self.located = None;
            return Ok(());
        }
        let metadata = &self.core.metadata;
        let has_learned = error
            .leader()
            .is_some_and(|leader| metadata.learn_leader(topic, *partition, leader));
        if !has_learned {
            // An error of this request can be ignored: the next attempt will fail in the same way.
            let deadline = self.look_up_deadline();
            drop((metadata.refresh_elsewhere(self.node.as_deref(), deadline)).await);
        }
        let may_pass = match error.code {
            ErrorCode::UnknownTopic | ErrorCode::UnknownPartition => {
                let is_known = metadata.route(topic, *partition).is_ok()
                    && metadata.topic_id(topic) == self.topic_id;
                let failing_for = (self.failing_since).map_or(Duration::ZERO, |at| at.elapsed());
                is_known || failing_for < UNKNOWN_TOPIC_TIMEOUT
            }
            code => code.is_retryable(),
        };
        if !may_pass {
            return Err(error.into());
        }
        self.report_lasting_error(error).await
    }

    /// Reports a failure that has lasted to the consumer, and waits before the next attempt.
    async fn report_lasting_error(&mut self, error: ApiError) -> Result<(), Break> {
        let is_first = self.failing_since.is_none();
        self.failing_since.get_or_insert_with(Instant::now);
        let knows_leader = error.leader().is_some();
        let waited = self.quiet_for();
        if waited >= self.config.retry_timeout {
            self.quiet_since = self.clock.now();
            self.hand_over(Event::Trouble(ClientError::GaveUp {
                waited,
                definite: true,
                last: error,
            }))
            .await?;
        }
        if !(is_first && knows_leader) {
            self.backoff.pause().await;
        }
        Ok(())
    }
}

fn broken(message: &str) -> Break {
    Break::Failed(ApiError::new(ErrorCode::ResultUnknown, message))
}
