//! Runs the handler of a worker for one message, and turns its result into a settlement.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use flotilla_config::limits::RETRY_DELAY_MS_MAX;
use futures::future::BoxFuture;
use tokio::task::JoinError;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use crate::{ConsumerRecord, LeasedMessage, Settlement};

const DELAY_MAX: Duration = Duration::from_millis(RETRY_DELAY_MS_MAX as u64);
/// The queue keeps no more of a reason.
const REASON_BYTES_MAX: usize = 1_024;

pub(crate) type Handler =
    Arc<dyn Fn(QueueJob) -> BoxFuture<'static, Result<(), HandlerError>> + Send + Sync>;

/// The argument of a handler.
#[derive(Clone, Debug)]
pub struct QueueJob {
    /// The same in all attempts, and for no other message.
    pub id: String,
    /// From 1.
    pub attempt: u32,
    pub record: ConsumerRecord,
    cancellation: CancellationToken,
}

/// Why a handler has not finished its job. `?` converts any error to [`Failed`](Self::Failed).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum HandlerError {
    /// The job comes again after the backoff, or becomes a dead letter after its last attempt.
    Failed(String),
    /// Like `Failed`, with a delay of up to 7 days in place of the backoff.
    RetryAfter(Duration, String),
    /// The job becomes a dead letter at once.
    Reject(String),
    /// The job comes again after a delay of up to 7 days, and keeps its attempt.
    Defer(Duration),
}

impl QueueJob {
    /// The first attempt of a job that no queue has leased, for tests of a handler.
    pub fn new(record: ConsumerRecord) -> Self {
        Self {
            id: format!("{}/{}/{}", record.topic, record.partition, record.offset),
            attempt: 1,
            record,
            cancellation: CancellationToken::new(),
        }
    }

    /// Whether the work should end: the lease is lost, so another worker may have the job, or the handler has ended or was dropped.
    pub fn is_cancelled(&self) -> bool {
        self.cancellation.is_cancelled()
    }

    /// Waits until the job [is cancelled](Self::is_cancelled).
    pub async fn cancelled(&self) {
        self.cancellation.cancelled().await;
    }
}

impl<E: Into<Box<dyn Error>>> From<E> for HandlerError {
    fn from(error: E) -> Self {
        let error: Box<dyn Error> = error.into();
        let mut reason = error.to_string();
        let mut source = error.source();
        while let Some(cause) = source {
            reason = format!("{reason}: {cause}");
            source = cause.source();
        }
        Self::Failed(reason)
    }
}

impl HandlerError {
    fn of_task(error: JoinError) -> Self {
        // The text has the message of a panic.
        Self::Failed(format!("the handler has crashed: {error}"))
    }

    fn into_settlement(self, receipt: &str, id: &str) -> Settlement {
        let (settlement, reason) = match self {
            Self::Defer(delay) => return Settlement::defer(receipt).after(delay.min(DELAY_MAX)),
            Self::Failed(reason) => (Settlement::release(receipt), reason),
            Self::RetryAfter(delay, reason) => (
                Settlement::release(receipt).after(delay.min(DELAY_MAX)),
                reason,
            ),
            Self::Reject(reason) => (Settlement::reject(receipt), reason),
        };
        tracing::warn!(job = id, reason, "the job has failed");
        settlement.because(&reason[..reason.floor_char_boundary(REASON_BYTES_MAX)])
    }
}

/// `lease_lost` only informs the handler. `timeout` and `grace_ended` drop it.
pub(super) async fn handle(
    handler: Handler,
    message: LeasedMessage,
    timeout: Duration,
    lease_lost: CancellationToken,
    grace_ended: CancellationToken,
) -> Settlement {
    let job = QueueJob {
        id: message.id.clone(),
        attempt: message.attempt,
        record: message.record,
        cancellation: lease_lost.child_token(),
    };
    // Blocking work outlives a dropped handler.
    let _cancel = job.cancellation.clone().drop_guard();
    let task = AbortOnDropHandle::new(tokio::spawn(async move { handler(job).await }));
    let result = tokio::select! {
        biased;
        joined = task => joined.unwrap_or_else(|error| Err(HandlerError::of_task(error))),
        () = sleep(timeout) => {
            let seconds = timeout.as_secs_f64();
            Err(HandlerError::Failed(format!("the handler timed out after {seconds} s")))
        }
        () = grace_ended.cancelled() => {
            tracing::warn!(job = message.id, "the worker stops before the job is done: it runs again");
            Err(HandlerError::Defer(Duration::ZERO))
        }
    };
    match result {
        Ok(()) => Settlement::accept(&message.receipt),
        Err(error) => error.into_settlement(&message.receipt, &message.id),
    }
}
