//! Queues: subscriptions from which workers receive messages.

mod description;
mod message;
mod retries;
mod settlement;
mod worker;

use std::sync::Arc;
use std::time::Duration;

use flotilla_protocol::limits::{QUEUE_CALL_MS_MAX, QUEUE_WAIT_MS_MAX};
use flotilla_protocol::v1;
use flotilla_types::{ErrorCode, WorkName};
use futures::FutureExt;
use tokio::time::Instant;

pub use self::description::{QueueDescription, QueueLease, QueueWorker};
pub use self::message::{LeasedMessage, Received};
pub use self::retries::{RetryPage, RetryPosition, WaitingRetry};
pub use self::settlement::{Settlement, SettlementOutcome};
pub use self::worker::{HandlerError, QueueJob, WorkerOptions};
use crate::core::{Call, Core, Repeat};
use crate::{ClientError, deadline};

/// How long a node may take apart from waiting for messages. It waits for a queue that moves to another node.
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(QUEUE_CALL_MS_MAX as u64 + 1_000);

/// A queue, for one or more workers. Clones share the connections.
///
/// Delivery is at least once. A message is leased to one worker until the worker settles it. If the lease expires first,
/// the message comes again.
#[derive(Clone, Debug)]
pub struct Queue {
    core: Arc<Core>,
    name: WorkName,
}

/// What a worker asks for.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ReceiveOptions {
    /// 1 to 1,000; default 1. All leases start at once, so ask only for what the worker finishes within one lease.
    pub messages_max: u32,
    /// Of all keys, values and headers, up to 8 MiB; default 1 MiB. The first message can be larger.
    pub bytes_max: u32,
    /// How long to wait for the first message. Default: 20 seconds.
    pub wait: Duration,
    /// Name of the worker in descriptions, traces and dead letters. Default: the principal.
    pub worker: String,
}

impl Default for ReceiveOptions {
    fn default() -> Self {
        Self {
            messages_max: 1,
            bytes_max: 1 << 20,
            wait: Duration::from_secs(20),
            worker: String::new(),
        }
    }
}

impl Queue {
    pub(crate) fn new(core: Arc<Core>, name: WorkName) -> Self {
        Self { core, name }
    }

    /// Runs `handler` for each message until `stop` completes, and renews the leases meanwhile.
    ///
    /// `Ok` accepts the message. An error, a panic or a timeout fails the attempt, and [`HandlerError`] has the other outcomes.
    /// Handlers run as tasks of the current runtime, which also renews the leases: move blocking work to `spawn_blocking`.
    ///
    /// After `stop`, running handlers get [`WorkerOptions::grace`] to finish. The worker waits through outages of the cluster.
    /// It stops with an error that a retry cannot solve, such as an unknown queue or a missing right.
    pub async fn work<F>(
        &self,
        options: &WorkerOptions,
        stop: impl Future + Send,
        handler: impl Fn(QueueJob) -> F + Send + Sync + 'static,
    ) -> Result<(), ClientError>
    where
        F: Future<Output = Result<(), HandlerError>> + Send + 'static,
    {
        let stop = stop.map(drop).boxed();
        worker::run(
            self,
            options,
            stop,
            Arc::new(move |job| handler(job).boxed()),
        )
        .await
    }

    /// Leases due messages. It returns none if there are none within the wait.
    pub async fn receive(&self, options: &ReceiveOptions) -> Result<Received, ClientError> {
        let until = deadline::after(Instant::now(), options.wait);
        loop {
            let received = self.exchange(&[], options, until).await?;
            if !received.messages.is_empty() || Instant::now() >= until {
                return Ok(received);
            }
        }
    }

    /// Like [`settle`](Self::settle) and then [`receive`](Self::receive), in one call. It can return before the wait is over.
    pub async fn settle_and_receive(
        &self,
        settlements: &[Settlement],
        options: &ReceiveOptions,
    ) -> Result<Received, ClientError> {
        let until = deadline::after(Instant::now(), options.wait);
        self.exchange(settlements, options, until).await
    }

    /// Ends or renews leases, and returns their outcomes in the same order. These are stored when it returns.
    pub async fn settle(
        &self,
        settlements: &[Settlement],
    ) -> Result<Vec<SettlementOutcome>, ClientError> {
        Ok(self.settle_with_lease(settlements).await?.0)
    }

    /// Like [`settle`](Self::settle). Also returns how long renewed leases last.
    pub async fn settle_with_lease(
        &self,
        settlements: &[Settlement],
    ) -> Result<(Vec<SettlementOutcome>, Duration), ClientError> {
        let request = v1::SettleRequest {
            queue: self.name.to_string(),
            settlements: settlements.iter().map(Settlement::to_message).collect(),
        };
        let response = self
            .core
            .call_slow(RESPONSE_TIMEOUT, Repeat::Always, request)
            .await;
        let response = response.map_err(|error| self.explain(error))?;
        let outcomes = response.outcomes().map(SettlementOutcome::read).collect();
        Ok((outcomes, Duration::from_millis(response.lease_ms.into())))
    }

    /// Tells which workers hold which messages.
    pub async fn describe(&self) -> Result<QueueDescription, ClientError> {
        let request = v1::DescribeQueueRequest {
            queue: self.name.to_string(),
        };
        let response = self
            .core
            .call_slow(RESPONSE_TIMEOUT, Repeat::ReadOnly, request)
            .await?;
        Ok(QueueDescription::read(response))
    }

    /// Lists up to `limit` (at most 1,000) messages that wait for a backoff or a delay.
    pub async fn retries(
        &self,
        after: Option<RetryPosition>,
        limit: u32,
    ) -> Result<RetryPage, ClientError> {
        let request = v1::ListRetriesRequest {
            queue: self.name.to_string(),
            max_retries: limit,
            after: after.map(RetryPosition::to_message),
        };
        let response = self
            .core
            .call_slow(RESPONSE_TIMEOUT, Repeat::ReadOnly, request)
            .await;
        Ok(RetryPage::read(
            response.map_err(|error| self.explain(error))?,
        ))
    }

    /// Makes 1 to 1,000 of these messages due now. Returns how many of them were waiting.
    pub async fn start_retries(&self, positions: &[RetryPosition]) -> Result<u64, ClientError> {
        self.start(v1::StartRetriesRequest {
            queue: self.name.to_string(),
            positions: positions
                .iter()
                .copied()
                .map(RetryPosition::to_message)
                .collect(),
            all: false,
        })
        .await
    }

    /// Makes all waiting messages due now, and returns their number.
    pub async fn start_all_retries(&self) -> Result<u64, ClientError> {
        self.start(v1::StartRetriesRequest {
            queue: self.name.to_string(),
            positions: Vec::new(),
            all: true,
        })
        .await
    }

    async fn start(&self, request: v1::StartRetriesRequest) -> Result<u64, ClientError> {
        // A repetition could also skip the next backoff of a message.
        let response = self.core.call(Repeat::IfDefinite, request).await;
        Ok(response.map_err(|error| self.explain(error))?.started)
    }

    async fn exchange(
        &self,
        settlements: &[Settlement],
        options: &ReceiveOptions,
        until: Instant,
    ) -> Result<Received, ClientError> {
        let left = || {
            let left = until.saturating_duration_since(Instant::now());
            left.min(Duration::from_millis(QUEUE_WAIT_MS_MAX.into()))
        };
        let call = Call::per_attempt(|timeout| {
            // Leaves time for the response.
            let wait = left().min(timeout - RESPONSE_TIMEOUT.min(timeout / 2));
            v1::ReceiveRequest {
                queue: self.name.to_string(),
                max_messages: options.messages_max,
                max_bytes: options.bytes_max,
                max_wait_ms: wait.as_micros().div_ceil(1_000) as u32,
                worker: options.worker.clone(),
                settlements: settlements.iter().map(Settlement::to_message).collect(),
                ..v1::ReceiveRequest::default()
            }
        });
        let response = self.core.call_waiting(left(), RESPONSE_TIMEOUT, call).await;
        Received::read(response.map_err(|error| self.explain(error))?)
    }

    /// An attempt that was cut short names only the node, which is rarely the cause.
    fn explain(&self, mut error: ClientError) -> ClientError {
        if let ClientError::GaveUp { last, .. } = &mut error
            && last.code == ErrorCode::Timeout
        {
            let name = &self.name;
            last.message = format!(
                "queue {name} has not responded in time: `flotilla subscription describe {name}` shows what it waits for"
            );
        }
        error
    }
}
