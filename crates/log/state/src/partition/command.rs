//! The commands of a partition.

use flotilla_batch::RecordBatch;
use flotilla_types::{FencingToken, JobName, LeaderEpoch, Offset, SourcePosition, Timestamp};

use super::{ArchiveCommand, FirstSequence, IdentifiedRecord, IdleLimits, RestoredAppend};
use crate::transaction::{Marker, TransactionNumber};

/// A command of the leader that every replica applies.
#[derive(Clone, Debug)]
pub enum PartitionCommand {
    /// Appends records.
    Append(Append),
    /// Moves the log start offset, for retention or because a user deleted records.
    TrimTo { log_start: Offset },
    /// Ends the open interval, so that retention can delete it.
    CloseSegment,
    /// From now on, accepts only batches of this instance of the producer of a job's owner. Fences its earlier
    /// instances and earlier owners of the job.
    Fence {
        job: JobName,
        token: FencingToken,
        instance: u64,
    },
    /// Appends records, unless one of their message IDs is already stored.
    IdentifiedAppend(IdentifiedAppend),
    /// The time of this entry counts from here on, even if the log contains a later one. Nodes read it from format
    /// level 1 on.
    SetClockBack,
    /// Appends records of the owner of a job, with its source position. Nodes read it from format level 1 on.
    PositionedAppend(PositionedAppend),
    /// Begins a run of the compaction, which replaces one that has not ended. Superseded records below `clean_to` are
    /// removed. Nodes read it from format level 1 on.
    BeginCompaction { clean_to: Offset },
    /// What compaction has left of the next records. Nodes read it from format level 1 on.
    Rewrite(Rewrite),
    /// Like `Append`, but a producer that is not stored may start at any sequence. Nodes read it from format level 2 on.
    ResumedAppend(Append),
    /// Forgets the message ID of a record, so that another record can have it. Nodes read it from format level 2 on.
    ForgetMessageId { offset: Offset },
    /// Appends records of a transaction, and opens it if they are its first. Nodes read it from format level 2 on.
    TransactionalAppend(TransactionalAppend),
    /// Commits or aborts a transaction, and refuses its later batches. Nodes read it from format level 2 on.
    EndTransaction(Marker),
    /// Nodes read it from format level 2 on.
    RestoredAppend(RestoredAppend),
    /// Nodes read it from format level 2 on.
    Archive(ArchiveCommand),
    /// Forgets old message IDs and idle producers. From the first such command on, the partition
    /// [has table rows](super::PartitionState::has_table_rows). Nodes read it from format level 4 on.
    ForgetIdle(IdleLimits),
}

impl PartitionCommand {
    /// The batch of an append.
    pub const fn batch(&self) -> Option<&RecordBatch> {
        match self {
            Self::Append(Append { batch })
            | Self::ResumedAppend(Append { batch })
            | Self::IdentifiedAppend(IdentifiedAppend { batch, .. })
            | Self::PositionedAppend(PositionedAppend { batch, .. })
            | Self::TransactionalAppend(TransactionalAppend { batch, .. })
            | Self::RestoredAppend(RestoredAppend { batch, .. }) => Some(batch),
            _ => None,
        }
    }
}

/// A transactional batch that already contains its base offset and leader epoch.
#[derive(Clone, Debug)]
pub struct TransactionalAppend {
    pub batch: RecordBatch,
    pub number: TransactionNumber,
    pub first: FirstSequence,
}

/// What a run of the compaction has left of the records from `from` up to, but not including, `to`.
#[derive(Clone, Debug)]
pub struct Rewrite {
    pub run: u64,
    pub from: Offset,
    pub to: Offset,
    /// Number of tombstones of which this run has removed all older records.
    pub tombstone_count: u32,
    pub batches: Vec<RewrittenBatch>,
}

/// A batch with its old offsets and without the removed records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RewrittenBatch {
    pub appended_at: Timestamp,
    /// Since when all older records of the keys that its tombstones delete are gone. `None` if they are not.
    pub settled_at: Option<Timestamp>,
    pub batch: RecordBatch,
}

/// A record batch that already contains its base offset and leader epoch.
#[derive(Clone, Debug)]
pub struct Append {
    pub batch: RecordBatch,
}

/// A record batch with message IDs, which already contains its base offset and leader epoch.
#[derive(Clone, Debug)]
pub struct IdentifiedAppend {
    pub batch: RecordBatch,
    /// How long message IDs are remembered, in milliseconds.
    pub window_ms: u32,
    /// The records of the batch that have a message ID, by position.
    pub records: Vec<IdentifiedRecord>,
}

/// A record batch with the source position of the job whose owner appends it. The batch already contains its base
/// offset and leader epoch.
#[derive(Clone, Debug)]
pub struct PositionedAppend {
    pub batch: RecordBatch,
    pub position: SourcePosition,
}

/// The values that the leader writes into a batch, and the time.
#[derive(Clone, Copy, Debug)]
pub struct Stamp {
    pub timestamp: Timestamp,
    pub base_offset: Offset,
    pub leader_epoch: LeaderEpoch,
}
