//! What a sender asks for beside the append of its batch, and what the appender must therefore do next.

use bytes::Bytes;
use flotilla_batch::RecordBatch;
use flotilla_state::partition::{
    Admission, FirstBatchRule, FirstSequence, IdentifiedRecord, PartitionState, PendingBatches,
    Rejection, Stamp, TransactionAdmission, encode_append, encode_identified_append,
    encode_positioned_append, encode_resumed_append, encode_transactional_append,
};
use flotilla_state::transaction::TransactionNumber;
use flotilla_types::{Defect, Offset, SourcePosition};

/// The terms on which a batch is appended.
#[derive(Clone, Copy, Debug, Default)]
pub struct AppendTerms<'a> {
    /// The source position of the job whose owner appends the batch. All nodes must support format level 1, `rule` must
    /// require sequence 0, and the batch must not be transactional.
    pub position: Option<&'a SourcePosition>,
    pub rule: FirstBatchRule,
    /// The transaction that the coordinator has named for a transactional batch. Without it, the batch belongs to the open
    /// transaction of its producer, or fails with [`Rejection::TransactionUnknown`]. All nodes must support format level 2.
    pub transaction: Option<TransactionNumber>,
    /// Without `transaction`, a new transactional batch fails with [`Rejection::TransactionUnknown`] even if one is open.
    pub needs_coordinator: bool,
    /// The batch fails with [`Rejection::UnexpectedOffset`] unless it gets this offset, or is a duplicate.
    pub expected_offset: Option<Offset>,
}

/// What the appender does with a batch.
pub(super) enum Step<'a> {
    Propose(Offset, Extra<'a>),
    /// It is stored with these offsets.
    Duplicate(Offset, Offset),
    /// An earlier attempt is in flight, and ends at this offset.
    Follow(Offset),
    /// Decide again when a batch in flight is applied.
    Wait,
    /// The applied state contradicts the condition. That counts only if the state is known to be current.
    Unexpected(Rejection),
    Refuse(Rejection),
}

/// What is stored in the same entry as a batch.
#[derive(Clone, Copy)]
pub(super) enum Extra<'a> {
    None,
    /// Message IDs, and for how many milliseconds they are remembered.
    Ids(u32, &'a [IdentifiedRecord]),
    Position(&'a SourcePosition),
    /// That the producer may start at any sequence.
    Resumed,
    /// The transaction of the batch, and the sequences at which its producer may start.
    Transaction(TransactionNumber, FirstSequence),
}

impl<'a> AppendTerms<'a> {
    pub(super) fn step(
        &self,
        batch: &RecordBatch,
        state: &PartitionState,
        pending: &PendingBatches,
    ) -> Step<'a> {
        let producer = batch.producer();
        let admission = state.check_with(producer, batch.record_count(), pending, self.rule);
        let (base_offset, first) = match admission {
            Admission::Append { base_offset } => (base_offset, FirstSequence::Zero),
            Admission::Resume { base_offset } => (base_offset, FirstSequence::Any),
            Admission::Duplicate {
                base_offset,
                end_offset,
            } => return Step::Duplicate(base_offset, end_offset),
            Admission::Pending { end_offset, .. } => return Step::Follow(end_offset),
            Admission::InFlightFull => return Step::Wait,
            Admission::Rejected(rejection) => return Step::Refuse(rejection),
        };
        if let Some(expected) = self.expected_offset
            && expected != base_offset
            && !Defect::IgnoreExpectedOffset.is_planted()
        {
            return unexpected(expected, state);
        }
        let extra = match producer {
            Some(producer) if batch.is_transactional() => {
                if self.needs_coordinator && self.transaction.is_none() {
                    let producer = producer.id;
                    return Step::Refuse(Rejection::TransactionUnknown { producer });
                }
                match state.check_transactional(producer, self.transaction, pending) {
                    TransactionAdmission::In(number) => Extra::Transaction(number, first),
                    TransactionAdmission::Pending => return Step::Wait,
                    TransactionAdmission::Rejected(rejection) => return Step::Refuse(rejection),
                }
            }
            Some(producer) => match (state.check_plain(producer.id), first) {
                (Err(rejection), _) => return Step::Refuse(rejection),
                (Ok(()), FirstSequence::Any) => Extra::Resumed,
                (Ok(()), FirstSequence::Zero) => self.position.map_or(Extra::None, Extra::Position),
            },
            None => self.position.map_or(Extra::None, Extra::Position),
        };
        Step::Propose(base_offset, extra)
    }
}

impl Extra<'_> {
    /// The payload of the entry.
    pub(super) fn encode(self, batch: &RecordBatch, stamp: Stamp) -> Bytes {
        match self {
            Self::None => encode_append(batch, stamp),
            Self::Resumed => encode_resumed_append(batch, stamp),
            Self::Transaction(number, first) => {
                encode_transactional_append(batch, stamp, number, first)
            }
            Self::Ids(window_ms, records) => {
                encode_identified_append(batch, stamp, window_ms, records)
            }
            Self::Position(position) => encode_positioned_append(batch, stamp, position),
        }
    }
}

fn unexpected(expected: Offset, state: &PartitionState) -> Step<'static> {
    let end = state.next_offset();
    if end == expected {
        // The batches in flight may still fail.
        return Step::Wait;
    }
    Step::Unexpected(Rejection::UnexpectedOffset {
        expected,
        log_start: state.log_start(),
        end,
    })
}
