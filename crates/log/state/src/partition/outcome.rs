//! The outcomes of partition commands, and the changes that the caller must execute.

use flotilla_types::{
    ErrorCode, FencingToken, LogIndex, Offset, ProducerEpoch, ProducerId, Sequence, Timestamp,
};

use super::{AbortedTransaction, Checkpoint};
use crate::limits::{PARTITION_OWNERS_MAX, PARTITION_TRANSACTIONS_MAX};

/// The result of one command.
#[must_use]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Applied {
    pub outcome: Outcome,
    /// In the order in which they happened. Empty for most commands.
    pub changes: Vec<Change>,
}

/// The result for the proposer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The batch has the offsets from `base_offset` up to, but not including, `end_offset`.
    Appended {
        base_offset: Offset,
        end_offset: Offset,
    },
    /// The same batch is already stored with these offsets. Nothing has changed.
    Duplicate {
        base_offset: Offset,
        end_offset: Offset,
    },
    /// Records below `log_start` are no longer readable.
    Trimmed {
        log_start: Offset,
    },
    /// The open interval has ended. It may have been empty.
    SegmentClosed,
    /// The clock of the partition shows the time of the entry.
    ClockSet,
    /// The owner of the job may append with this epoch. From `end_offset` on, the log contains no records of
    /// earlier owners or earlier instances of its producer.
    Fenced {
        end_offset: Offset,
        epoch: ProducerEpoch,
    },
    /// Compaction has begun, and this is the number of its run.
    CompactionBegun {
        run: u64,
    },
    Rewritten,
    /// The record has no message ID any more. It may have had none.
    MessageIdForgotten,
    IdleForgotten,
    /// The transaction is not open. It may have ended before, or have had no records here.
    TransactionEnded,
    /// The command was not valid in the current state. Nothing has changed.
    Rejected(Rejection),
}

/// Why a command was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Rejection {
    /// The leader assigned a base offset for a different state. The proposer assigns a new one. Clients never
    /// receive this error.
    #[error("the base offset of the batch is not the next offset {expected}")]
    OffsetMismatch { expected: Offset },
    #[error("producer {producer} sent sequence {found}, but the next sequence is {expected}")]
    OutOfOrderSequence {
        producer: ProducerId,
        expected: Sequence,
        found: Sequence,
    },
    #[error("producer {producer} with epoch {found} is fenced by epoch {current}")]
    ProducerFenced {
        producer: ProducerId,
        current: ProducerEpoch,
        found: ProducerEpoch,
    },
    /// The producer has never appended to this partition, or it has expired. It can start again at sequence 0, with
    /// a new epoch or a new ID.
    #[error(
        "producer {producer} is unknown in this partition, and its first batch has sequence {found} instead of 0"
    )]
    UnknownProducer {
        producer: ProducerId,
        found: Sequence,
    },
    /// The leader cannot tell whether an earlier attempt of the batch was appended. `apply` never returns this.
    #[error(
        "producer {producer} is unknown in this partition, which may have forgotten it after an earlier attempt of \
         this batch was stored"
    )]
    ProducerForgotten { producer: ProducerId },
    /// The owner of a job has appended without a fencing entry, or a later owner has fenced it.
    #[error(
        "the owner with fencing token {found} cannot append: a later owner of the job has fenced it, or \
         its own fencing entry is missing"
    )]
    OwnerFenced { found: FencingToken },
    /// The partition stores the maximum number of jobs, and all of them have a source position.
    #[error("the partition already stores the source positions of {PARTITION_OWNERS_MAX} jobs")]
    OwnersFull,
    /// The message ID of a record is already stored. The proposer looks up the record and removes it from the
    /// batch. Clients never receive this error.
    #[error("the message ID of a record in the batch is already stored")]
    MessageIdKnown,
    #[error("the partition has no room for further message IDs")]
    MessageIdsFull,
    /// `apply` never returns this.
    #[error("the leader of the partition has no memory for further producers")]
    ProducersFull,
    #[error("the log start offset cannot exceed the high watermark {next_offset}")]
    TrimBeyondEnd { next_offset: Offset },
    #[error("the partition has no records to compact")]
    NothingToCompact,
    /// Another leader has continued the compaction.
    #[error("the compaction was continued elsewhere")]
    OtherCompaction,
    /// The proposer asks the coordinator for the transaction, and submits the batch again. `apply` never returns this.
    #[error("producer {producer} has no open transaction in this partition")]
    TransactionUnknown { producer: ProducerId },
    #[error("the transaction of producer {producer} has ended")]
    TransactionEnded { producer: ProducerId },
    #[error("producer {producer} has an open transaction, and the batch is not transactional")]
    OutsideTransaction { producer: ProducerId },
    #[error("an earlier transaction of producer {producer} is still open in this partition")]
    EarlierTransactionOpen { producer: ProducerId },
    #[error("{PARTITION_TRANSACTIONS_MAX} transactions are already open in the partition")]
    TransactionsFull,
    /// The condition of a conditional append does not hold. `apply` never returns this.
    #[error("the partition ends at offset {end}, not at the expected offset {expected}")]
    UnexpectedOffset {
        expected: Offset,
        log_start: Offset,
        end: Offset,
    },
}

impl Rejection {
    pub const fn code(&self) -> ErrorCode {
        match self {
            Self::OffsetMismatch { .. } => ErrorCode::LeaderNotAvailable,
            Self::OutOfOrderSequence { .. } => ErrorCode::OutOfOrderSequence,
            Self::ProducerFenced { .. } | Self::OwnerFenced { .. } => ErrorCode::ProducerFenced,
            Self::MessageIdKnown => ErrorCode::LeaderNotAvailable,
            Self::MessageIdsFull | Self::ProducersFull | Self::OwnersFull => ErrorCode::Overloaded,
            Self::UnknownProducer { .. } | Self::ProducerForgotten { .. } => {
                ErrorCode::UnknownProducer
            }
            Self::TrimBeyondEnd { .. } | Self::NothingToCompact => ErrorCode::OffsetOutOfRange,
            Self::OtherCompaction => ErrorCode::LeaderNotAvailable,
            Self::TransactionUnknown { .. }
            | Self::TransactionEnded { .. }
            | Self::OutsideTransaction { .. } => ErrorCode::InvalidArgument,
            Self::EarlierTransactionOpen { .. } | Self::TransactionsFull => ErrorCode::Overloaded,
            Self::UnexpectedOffset { .. } => ErrorCode::VersionConflict,
        }
    }
}

/// A change that the caller must store or execute.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    /// A row of the sparse index, which maps offsets and timestamps to log entries.
    IndexRow {
        base_offset: Offset,
        /// The entry that contains the batch with this base offset.
        index: LogIndex,
        /// When that batch was appended. It decreases from row to row only if the clock was set back in between.
        appended_at: Timestamp,
        /// The greatest record timestamp up to and including this batch, so it never decreases from row to row. The
        /// first record at or after a time T is behind the last row with a smaller timestamp than T.
        max_timestamp: Timestamp,
    },
    /// The interval ends with this entry. The caller must encode the state now, because this image belongs to the
    /// checkpoint. The purge point may have changed.
    Boundary(Checkpoint),
    /// Records below `offset` are no longer readable. The purge point may have changed.
    LogStart { offset: Offset },
    /// The entry `index` has what a compaction has left of the records from `base_offset` on.
    Rewritten {
        run: u64,
        base_offset: Offset,
        index: LogIndex,
        /// When its first batch was appended.
        appended_at: Timestamp,
        /// The greatest record timestamp up to and including this entry.
        max_timestamp: Timestamp,
    },
    /// From now on, older records are read from the entries of this run. The purge point has changed.
    Compacted { run: u64 },
    /// Readers of committed records must skip these batches. It is needed until its marker is purged.
    Aborted(AbortedTransaction),
}
