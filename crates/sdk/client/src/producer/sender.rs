//! The sender task of one partition: takes batches from the partition queue and delivers them.
//!
//! The task works in rounds. In each round, it finds the leader and sends the batches in the window, followed
//! by new ones. The round ends with the first failure, after all batches in flight have a response. The task then
//! finds the new leader, gives up the batches that cannot succeed, waits briefly, and starts the next round.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use flotilla_protocol::{ApiError, ErrorFacts, v1};
use flotilla_types::ErrorCode;
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use tokio::time::Instant;
use tracing::debug;

use super::identities::Identities;
use super::link::{AppendResult, Link, Links};
use super::partition_queue::PartitionQueue;
use super::window::Window;
use crate::ClientError;
use crate::backoff::Backoff;
use crate::core::Core;
use crate::deadline;
use crate::metadata::{RequestTarget, UNKNOWN_TOPIC_TIMEOUT};

/// Minimum time for a node to respond, unless `request_timeout` is shorter. If a node exceeds it, the link to it
/// is closed for all partitions that it leads.
const RESPONSE_TIMEOUT_MIN: Duration = Duration::from_millis(500);

pub(super) struct Sender {
    pub(super) core: Arc<Core>,
    pub(super) partition_queue: Arc<PartitionQueue>,
    pub(super) links: Arc<Links>,
    pub(super) identities: Arc<Identities>,
    pub(super) window: Window,
    pub(super) backoff: Backoff,
    pub(super) request_timeout: Duration,
    pub(super) delivery_timeout: Duration,
    /// Whether the partition has used the producer's first identity.
    pub(super) has_begun: bool,
    /// The node of the last round.
    pub(super) node: Option<String>,
    /// Time of the first failure since the last acknowledged batch.
    pub(super) failing_since: Option<Instant>,
}

/// Why a round ended.
enum RoundEnd {
    /// The partition queue has ended and all batches have an outcome.
    Finished,
    /// The oldest batch cannot be sent or was refused. No batch is in flight.
    Failed(ApiError),
    /// The leader can now be reached directly. No batch is in flight.
    Turned,
}

/// How to recover from a failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Remedy {
    Retry,
    /// The partition no longer knows the producer: start over with a new identity.
    StartOver,
    FailHead,
    /// Another instance of the producer has fenced this one.
    FailAll,
}

type PendingResponses = FuturesUnordered<BoxFuture<'static, (u64, AppendResult)>>;

impl Sender {
    pub(super) async fn run(mut self) {
        loop {
            match self.round().await {
                RoundEnd::Finished => return,
                RoundEnd::Failed(error) => self.recover(error).await,
                RoundEnd::Turned => {}
            }
        }
    }

    async fn round(&mut self) -> RoundEnd {
        if self.window.is_empty() {
            match self.partition_queue.next_due(true).await {
                Some(batch) => self.window.take_in(batch),
                None => return RoundEnd::Finished,
            }
        }
        match self.prepare().await {
            Ok((link, no_forward)) => self.send_over(&link, no_forward).await,
            Err(error) => RoundEnd::Failed(error),
        }
    }

    /// Makes sure that there is a producer identity and a link to the leader.
    async fn prepare(&mut self) -> Result<(Arc<Link>, bool), ApiError> {
        if self.window.needs_identity() {
            let (topic, partition) = (&self.partition_queue.topic, self.partition_queue.partition);
            let identity = self
                .identities
                .next(topic, partition, self.has_begun, self.deadline());
            self.window.adopt(identity.await.map_err(not_available)?);
            self.has_begun = true;
        }
        self.node = None;
        let route = self.route()?;
        self.node = Some(route.address.clone());
        let place = (&self.partition_queue.topic, self.partition_queue.partition);
        Ok((self.links.get(&route, place)?, route.no_forward))
    }

    fn route(&self) -> Result<RequestTarget, ApiError> {
        let (topic, partition) = (&self.partition_queue.topic, self.partition_queue.partition);
        self.core.metadata.route(topic, partition)?.ok_or_else(|| {
            ApiError::new(
                ErrorCode::LeaderNotAvailable,
                format!("no leader is known for partition {topic}/{partition}"),
            )
        })
    }

    /// Sends batches until a failure occurs or the partition queue ends.
    async fn send_over(&mut self, link: &Link, no_forward: bool) -> RoundEnd {
        let mut responses = PendingResponses::new();
        let mut lane_has_ended = false;
        loop {
            // End the detour through another node as soon as the leader can be reached directly.
            if !no_forward && self.route().is_ok_and(|route| route.no_forward) {
                return self.drain(responses, None).await;
            }
            if let Err(error) = self.send_waiting(link, no_forward, &mut responses).await {
                return self.drain(responses, Some(error)).await;
            }
            if lane_has_ended && self.window.is_empty() {
                return RoundEnd::Finished;
            }
            tokio::select! {
                biased;
                Some((id, response)) = responses.next() => {
                    if let Err(error) = self.on_response(id, response) {
                        return self.drain(responses, Some(error)).await;
                    }
                }
                batch = self.partition_queue.next_due(self.window.is_empty()),
                    if self.window.has_room() && !lane_has_ended =>
                {
                    match batch {
                        Some(batch) => self.window.take_in(batch),
                        None => lane_has_ended = true,
                    }
                }
            }
        }
    }

    async fn send_waiting(
        &mut self,
        link: &Link,
        no_forward: bool,
        responses: &mut PendingResponses,
    ) -> Result<(), ApiError> {
        while let Some((id, opened_at, batch)) = self.window.next_to_send() {
            let request = self.request(id, opened_at, batch, no_forward);
            match link.submit(request).await {
                Ok(response) => responses.push(Box::pin(async move {
                    (id, response.await.unwrap_or_else(|_| Err(link_dropped())))
                })),
                Err(error) => return self.on_response(id, Err(error)),
            }
        }
        self.publish();
        Ok(())
    }

    /// When the oldest batch expires.
    fn deadline(&self) -> Instant {
        let oldest = self.window.oldest().unwrap_or_else(Instant::now);
        deadline::after(self.links.timeout_start(oldest), self.delivery_timeout)
    }

    /// Timeout for a node to respond. It leaves time to find another node before the batch expires.
    fn response_timeout(&self, opened_at: Instant) -> Duration {
        let given_up_at =
            deadline::after(self.links.timeout_start(opened_at), self.delivery_timeout);
        let left = given_up_at.saturating_duration_since(Instant::now());
        (left / 2)
            .max(RESPONSE_TIMEOUT_MIN)
            .min(self.request_timeout)
    }

    fn request(
        &self,
        id: u64,
        opened_at: Instant,
        batch: Bytes,
        no_forward: bool,
    ) -> v1::ProduceRequest {
        // With the age, a partition that has forgotten the producer can tell whether it may have the batch.
        let is_in_doubt = self.window.is_head(id) && self.window.head_may_be_applied();
        let age_ms = is_in_doubt.then(|| opened_at.elapsed().as_millis() as u64);
        v1::ProduceRequest {
            correlation_id: 0,
            topic: self.partition_queue.topic.to_string(),
            partition: Some(self.partition_queue.partition.get()),
            timeout_ms: self.response_timeout(opened_at).as_millis() as u32,
            no_forward,
            // Sequence numbers keep the order. Without them, only one batch is in flight.
            after_previous: Some(false),
            kafka_rules: false,
            first_sent_ms_ago: age_ms,
            payload: Some(v1::produce_request::Payload::Batch(batch)),
            ..v1::ProduceRequest::default()
        }
    }

    fn on_response(&mut self, id: u64, response: AppendResult) -> Result<(), ApiError> {
        let outcome = response.as_ref().map(|_| ()).map_err(ApiError::clone);
        if response.as_ref().is_ok_and(|receipt| receipt.is_throttled) {
            self.links.note_throttled();
        }
        self.window
            .on_response(id, response.map(|stored| stored.batch.base_offset));
        if outcome.is_ok() {
            self.failing_since = None;
            self.backoff.reset();
            self.publish();
        }
        outcome
    }

    /// Waits for the batches in flight. Only the error of the oldest batch is relevant: the batches after it
    /// may have been refused only because of it.
    async fn drain(
        &mut self,
        mut responses: PendingResponses,
        error: Option<ApiError>,
    ) -> RoundEnd {
        while let Some((id, response)) = responses.next().await {
            self.window
                .on_response(id, response.map(|stored| stored.batch.base_offset));
        }
        self.publish();
        match self.window.head_error().cloned().or(error) {
            Some(error) => RoundEnd::Failed(error),
            None => RoundEnd::Turned,
        }
    }

    async fn recover(&mut self, error: ApiError) {
        let is_first_failure = self.failing_since.is_none();
        let failing_since = *self.failing_since.get_or_insert_with(Instant::now);
        let (topic, partition) = (&self.partition_queue.topic, self.partition_queue.partition);
        debug!(%topic, %partition, code = %error.code, message = error.message, "produce failed");

        let knows_leader = self.look_for_leader(&error, self.deadline()).await;
        let remedy = self.remedy(&error, failing_since);
        match remedy {
            Remedy::Retry => {}
            Remedy::StartOver => self.window.start_over(),
            // A single record may be the reason. The others can still succeed.
            Remedy::FailHead
                if error.code.concerns_a_record()
                    && (self.window.fail_refused(&error) || self.window.split_head()) => {}
            Remedy::FailHead => {
                self.window
                    .fail_head(|in_doubt| ClientError::of_last_attempt(error.clone(), in_doubt));
                if error.code == ErrorCode::OutOfOrderSequence && !self.window.needs_identity() {
                    self.window.start_over();
                }
            }
            Remedy::FailAll => {
                self.partition_queue.end(error.clone().into());
                for batch in self.partition_queue.take_opened_until(Instant::now()) {
                    self.window.take_in(batch);
                }
                self.window
                    .fail_all(|in_doubt| ClientError::of_last_attempt(error.clone(), in_doubt));
            }
        }
        let had_batches = !self.window.is_empty();
        self.expire(&error);
        self.window.retry_all();
        self.publish();
        if had_batches && self.window.is_empty() && !knows_leader {
            // There may have been no time to find the leader. This prevents the next batch from going to the
            // same node.
            let timeout = 2 * self.core.config.attempt_timeout;
            self.look_for_leader(&error, deadline::after(Instant::now(), timeout))
                .await;
        }

        let may_go_on_at_once = knows_leader && is_first_failure;
        if !may_go_on_at_once && remedy != Remedy::FailHead && remedy != Remedy::FailAll {
            self.backoff.pause().await;
        }
    }

    /// Looks for the leader if the failure may have been caused by a change of leader. Returns whether a node
    /// has just responded.
    async fn look_for_leader(&self, error: &ApiError, deadline: Instant) -> bool {
        let metadata = &self.core.metadata;
        if let Some(leader) = error.leader()
            && metadata.learn_leader(
                &self.partition_queue.topic,
                self.partition_queue.partition,
                leader,
            )
        {
            return true;
        }
        let is_about_leader = matches!(
            error.code,
            ErrorCode::DiskFull
                | ErrorCode::Internal
                | ErrorCode::LeaderNotAvailable
                | ErrorCode::NotLeader
                | ErrorCode::ResultUnknown
                | ErrorCode::ShuttingDown
                | ErrorCode::Timeout
                | ErrorCode::UnknownPartition
                | ErrorCode::UnknownTopic
        );
        if is_about_leader {
            let refreshed = metadata.refresh_elsewhere(self.node.as_deref(), deadline);
            if let Err(error) = refreshed.await {
                debug!(code = %error.code, message = error.message, "no node answers");
            }
        }
        false
    }

    fn remedy(&self, error: &ApiError, failing_since: Instant) -> Remedy {
        let idempotent = self.window.is_idempotent();
        match error.code {
            ErrorCode::ProducerFenced => Remedy::FailAll,
            ErrorCode::UnknownProducer if idempotent && !self.window.head_may_be_applied() => {
                Remedy::StartOver
            }
            ErrorCode::UnknownTopic | ErrorCode::UnknownPartition => {
                let (topic, partition) =
                    (&self.partition_queue.topic, self.partition_queue.partition);
                let is_known = self.core.metadata.route(topic, partition).is_ok();
                if is_known || failing_since.elapsed() < UNKNOWN_TOPIC_TIMEOUT {
                    Remedy::Retry
                } else {
                    Remedy::FailHead
                }
            }
            code if code.is_definite() && code.is_retryable() => Remedy::Retry,
            code if !code.is_definite() && idempotent => Remedy::Retry,
            _ => Remedy::FailHead,
        }
    }

    fn expire(&mut self, last: &ApiError) {
        let now = Instant::now();
        let timeout = self.core.timeout_after(last, self.delivery_timeout);
        let expired = now.checked_sub(timeout);
        if expired.is_some_and(|at| self.links.timeout_start(at) > at) {
            return;
        }
        self.window.expire(now, timeout, last);
        // The batches in the partition queue are younger, and expire only after the window is empty.
        if self.window.is_empty()
            && let Some(expired) = expired
        {
            for batch in self.partition_queue.take_opened_until(expired) {
                self.window.take_in(batch);
            }
            self.window.expire(now, timeout, last);
        }
    }

    fn publish(&self) {
        self.partition_queue
            .note_settled(self.window.settled_before());
    }
}

/// Without an identity nothing can be sent, so the batch was definitely not applied.
fn not_available(error: ClientError) -> ApiError {
    match error {
        ClientError::Api(error) | ClientError::Doubtful { last: error }
            if error.code.is_definite() =>
        {
            error
        }
        ClientError::GaveUp { mut last, .. } => {
            last.code = ErrorCode::LeaderNotAvailable;
            last.facts = ErrorFacts::None;
            last
        }
        error => ApiError::new(ErrorCode::LeaderNotAvailable, error.to_string()),
    }
}

fn link_dropped() -> ApiError {
    ApiError::new(
        ErrorCode::ResultUnknown,
        "the connection to the node was closed",
    )
}
