//! The state machine of one partition: the offsets of its batches, and which records may be deleted.
//!
//! ```text
//!              purge point            log start              next offset
//!                   |                     |                       |
//!  offsets ---------+----------+----------+---------+-------------+
//!            purged | interval | interval | interval| open interval
//!                   C1         C2         C3        C4 (checkpoints)
//! ```
//!
//! The log of a partition is divided into intervals that end at *checkpoints*. Checkpoints are chosen from the
//! contents of the log, so that all replicas choose the same ones. Retention moves the log start offset with a
//! replicated command. The log is purged only below the log start offset, or up to the beginning of
//! a compaction. The image of the state at that entry is the Raft snapshot. It is small: a follower receives every
//! retained record afterwards by ordinary replication.
//!
//! This module does not store records, does not depend on their location, and never reads a clock.

mod admission;
mod archive;
mod changed_rows;
mod checkpoint;
mod command;
mod command_body;
mod compaction;
mod deduplication;
mod id_page;
mod image;
mod invariants;
mod message_ids;
mod outcome;
mod owners;
mod packed_ids;
mod producers;
mod retention;
mod state;
mod table_rows;
mod transactions;

#[cfg(test)]
mod admission_test;
#[cfg(test)]
mod command_test;
#[cfg(test)]
mod compaction_test;
#[cfg(test)]
mod message_ids_test;
#[cfg(test)]
mod model_test;
#[cfg(test)]
mod owners_test;
#[cfg(test)]
mod producers_test;
#[cfg(test)]
mod retention_test;
#[cfg(test)]
mod state_test;
#[cfg(test)]
mod table_rows_test;
#[cfg(test)]
mod test_batches;

pub use admission::{Admission, FirstBatchRule, IdAdmission, PendingBatches, TransactionAdmission};
pub use archive::{ArchiveCommand, RestoredAppend};
pub use checkpoint::Checkpoint;
pub use command::{
    Append, IdentifiedAppend, PartitionCommand, PositionedAppend, Rewrite, RewrittenBatch, Stamp,
    TransactionalAppend,
};
pub use command_body::{
    append_time, batch_bytes, encode_append, encode_identified_append, encode_positioned_append,
    encode_resumed_append, encode_transactional_append, rewritten_batches,
};
pub use compaction::{Cleanable, CompactedLog, CompactionRun};
pub use deduplication::{IdleLimits, TableSize};
pub use message_ids::{IdentifiedRecord, KnownRecord};
pub use outcome::{Applied, Change, Outcome, Rejection};
pub use producers::{FirstSequence, ProducerSummary};
pub use retention::RetentionStep;
pub use state::PartitionState;
pub use table_rows::{SavedState, TableRow};
pub use transactions::{AbortedTransaction, OpenTransaction};
