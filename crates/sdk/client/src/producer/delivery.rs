//! Delivery results of records.

use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll};

use flotilla_protocol::ApiError;
use flotilla_types::{Offset, PartitionIndex};
use futures::FutureExt;
use futures::future::Shared;
use parking_lot::Mutex;
use tokio::sync::oneshot;

use crate::ClientError;

type SharedOutcome = Shared<oneshot::Receiver<BatchOutcome>>;

/// The outcome of a batch.
#[derive(Clone)]
enum BatchOutcome {
    /// The offset of the batch, or the error.
    Settled(Result<Offset, ClientError>),
    /// The batch was split into two parts.
    Split {
        /// Number of records in the first part.
        first_count: u32,
        first: SharedOutcome,
        second: SharedOutcome,
    },
    /// The node refused some of its records, and the others are sent without them.
    Reduced {
        error: ApiError,
        rest: SharedOutcome,
    },
}

/// Resolves when the record is on disk on a majority of the replicas, or when it has permanently failed.
/// Dropping it does not cancel the record.
#[must_use = "a delivery says whether the record was stored; drop it on purpose or use flush()"]
pub struct Delivery {
    partition: PartitionIndex,
    /// Position in the batch, or in the part of it that `outcome` describes.
    position: u32,
    outcome: SharedOutcome,
}

/// The position of a stored record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Delivered {
    pub partition: PartitionIndex,
    pub offset: Offset,
}

impl Future for Delivery {
    type Output = Result<Delivered, ClientError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let outcome = loop {
            match self.outcome.poll_unpin(context) {
                Poll::Pending => return Poll::Pending,
                Poll::Ready(Ok(BatchOutcome::Settled(outcome))) => break outcome,
                Poll::Ready(Ok(BatchOutcome::Split {
                    first_count,
                    first,
                    second,
                })) => match self.position.checked_sub(first_count) {
                    None => self.outcome = first,
                    Some(position) => {
                        self.position = position;
                        self.outcome = second;
                    }
                },
                Poll::Ready(Ok(BatchOutcome::Reduced { error, rest })) => {
                    let refused = error.refused_records();
                    match refused.binary_search_by_key(&self.position, |record| record.position) {
                        Ok(at) => break Err(ApiError::new(error.code, &refused[at].message).into()),
                        Err(refused_before) => {
                            self.position -= refused_before as u32;
                            self.outcome = rest;
                        }
                    }
                }
                Poll::Ready(Err(_)) => {
                    break Err(ClientError::Closed {
                        what: "producer",
                        definite: false,
                    });
                }
            }
        };
        Poll::Ready(outcome.map(|base_offset| Delivered {
            partition: self.partition,
            offset: base_offset.advance(self.position.into()),
        }))
    }
}

impl fmt::Debug for Delivery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Delivery")
            .field("partition", &self.partition)
            .field("position", &self.position)
            .finish_non_exhaustive()
    }
}

/// The sending side, shared by all records of a batch. If it is dropped without an outcome, the deliveries
/// report that the producer was closed.
pub(super) struct Promise {
    sender: oneshot::Sender<BatchOutcome>,
    outcome: SharedOutcome,
}

impl Promise {
    pub(super) fn new() -> Self {
        let (sender, receiver) = oneshot::channel();
        Self {
            sender,
            outcome: receiver.shared(),
        }
    }

    /// The delivery for the record at `position`.
    pub(super) fn delivery(&self, partition: PartitionIndex, position: u32) -> Delivery {
        Delivery {
            partition,
            position,
            outcome: self.outcome.clone(),
        }
    }

    pub(super) fn settle(self, outcome: Result<Offset, ClientError>) {
        self.resolve(BatchOutcome::Settled(outcome));
    }

    /// Replaces this promise by one for the first `first_count` records and one for the others.
    pub(super) fn split(self, first_count: u32) -> (Self, Self) {
        let (first, second) = (Self::new(), Self::new());
        self.resolve(BatchOutcome::Split {
            first_count,
            first: first.outcome.clone(),
            second: second.outcome.clone(),
        });
        (first, second)
    }

    /// A promise for the records that `error` does not name, in place of this one. The others are refused.
    pub(super) fn without(self, error: &ApiError) -> Self {
        let rest = Self::new();
        self.resolve(BatchOutcome::Reduced {
            error: error.clone(),
            rest: rest.outcome.clone(),
        });
        rest
    }

    fn resolve(self, outcome: BatchOutcome) {
        drop(self.outcome);
        // Fails if all deliveries were dropped.
        let _ = self.sender.send(outcome);
    }
}

/// The first failure since the last check.
#[derive(Debug, Default)]
pub(super) struct FirstError(Mutex<Option<ClientError>>);

impl FirstError {
    pub(super) fn note(&self, error: &ClientError) {
        self.0.lock().get_or_insert_with(|| error.clone());
    }

    pub(super) fn take(&self) -> Option<ClientError> {
        self.0.lock().take()
    }
}
