//! Batches that were submitted to the appender of a partition, and their outcomes.

use flotilla_batch::BatchProducer;
use flotilla_state::partition::{Admission, KnownRecord, Outcome, PendingBatches};
use flotilla_types::{Offset, Term};
use tokio::sync::oneshot;

use super::{AppendError, Partition};
use crate::group::{Group, ProposeError};
use crate::type_config::Reply;

/// The position of an appended batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Appended {
    pub base_offset: Offset,
    pub end_offset: Offset,
    /// The batch was already appended by an earlier attempt.
    pub duplicate: bool,
    pub term: Term,
}

/// The result of submitting a batch whose records have message IDs.
pub enum Submitted {
    Accepted(Ticket),
    /// These records are already stored, and nothing was appended. Submit the batch again without them.
    Known(Vec<KnownRecord>),
}

/// An accepted batch whose outcome is not known yet.
#[must_use = "the batch is acknowledged only by `wait`"]
pub struct Ticket(pub(crate) Accepted);

pub(crate) enum Accepted {
    Settled(Appended),
    Proposed(
        oneshot::Receiver<Result<Appended, AppendError>>,
        Group,
        Term,
    ),
    /// An earlier attempt of the same batch is in progress.
    Following {
        partition: Partition,
        producer: Option<BatchProducer>,
        record_count: u32,
        end_offset: Offset,
        term: Term,
    },
}

/// Converts the response to a proposed append.
pub(crate) fn appended(
    outcome: Result<Reply, ProposeError>,
    term: Term,
) -> Result<Appended, AppendError> {
    match outcome? {
        Reply::Partition(Outcome::Appended {
            base_offset,
            end_offset,
        }) => Ok(Appended {
            base_offset,
            end_offset,
            duplicate: false,
            term,
        }),
        Reply::Partition(Outcome::Duplicate {
            base_offset,
            end_offset,
        }) => Ok(Appended {
            base_offset,
            end_offset,
            duplicate: true,
            term,
        }),
        Reply::Partition(Outcome::Rejected(rejection)) => Err(rejection.into()),
        Reply::Partition(
            Outcome::Trimmed { .. }
            | Outcome::SegmentClosed
            | Outcome::ClockSet
            | Outcome::CompactionBegun { .. }
            | Outcome::Rewritten
            | Outcome::IdleForgotten
            | Outcome::MessageIdForgotten
            | Outcome::TransactionEnded
            | Outcome::Fenced { .. },
        )
        | Reply::Metadata(_)
        | Reply::Coordinator(_)
        | Reply::None => unreachable!("invariant: an append is answered as an append"),
    }
}

impl Ticket {
    /// Waits until the batch is stored on a majority, and returns the outcome.
    pub async fn wait(self) -> Result<Appended, AppendError> {
        match self.0 {
            Accepted::Settled(appended) => Ok(appended),
            Accepted::Proposed(receiver, group, term) => group.wait_outcome(term, receiver).await?,
            Accepted::Following {
                partition,
                producer,
                record_count,
                end_offset,
                term,
            } => {
                partition
                    .wait_past(end_offset_before(end_offset), term)
                    .await;
                let nothing_pending = PendingBatches::new();
                let admission = partition
                    .cell()
                    .with_state(|state| state.check(producer, record_count, &nothing_pending));
                match admission {
                    Admission::Duplicate {
                        base_offset,
                        end_offset,
                    } => Ok(Appended {
                        base_offset,
                        end_offset,
                        duplicate: true,
                        term,
                    }),
                    _ => Err(AppendError::Propose(ProposeError::ResultUnknown {
                        group: partition.raft_group(),
                    })),
                }
            }
        }
    }
}

/// The high watermark must be greater than this offset to reach `end_offset`.
fn end_offset_before(end_offset: Offset) -> Offset {
    Offset::new(end_offset.get().saturating_sub(1))
}
