//! The history of a run: all operations with the times of their invocation and completion, and their results.
//!
//! ```text
//!   Operation ── process, client, invoked_at
//!       └── Action ── Call ── request
//!                       └── Outcome ── ok (when, response) | failed (when, why) | unknown (when) | open
//! ```
//!
//! The types are also the storage format: a history is only stored and checked.

mod action;
mod build;
mod captures;
mod deliveries;
mod edn;
mod groups;
mod jobs;
mod json_lines;
mod number;
mod operation;
mod outcome;
mod queues;
mod record_value;
mod records;
mod schedules;
mod topic_partition;
mod topics;
mod transactions;

pub use action::Action;
pub use build::{Draft, Request};
pub use captures::{CaptureResult, CapturedEvent, FinalCapture, RowChange};
pub use deliveries::{Delivery, DeliveryOwner, DeliveryResult, FinalDeliveries};
pub use groups::{CommittedOffsetRead, GroupAssigned, GroupRevoked, OffsetCommit, ProcessedRange};
pub use jobs::{JobAcquire, JobAcquired, JobGuard, JobRelease};
pub use json_lines::{HistoryLineError, HistoryReadError};
pub use number::{
    FencingToken, Generation, Nanos, NodeNumber, Offset, ProcessNumber, ProducerEpoch, ProducerId,
    RecordHash, Sequence,
};
pub use operation::{ClientKind, Operation, OperationError, OperationIndex};
pub use outcome::{Call, Outcome};
pub use queues::{Lease, Receive, Settle, SettleAction, SettleOutcome};
pub use record_value::RecordValue;
pub use records::{
    Assign, AssignedBy, Fetch, Fetched, FinalRead, Place, Produce, Produced, ProducerStamp,
    RecordKey, Seek, SeenRecord, SentRecord, StoredLog, Subscribe, TailRead,
};
pub use schedules::{
    CancelScheduled, FinalSchedule, PublishedRecord, Schedule, ScheduleResult, Scheduled,
};
pub use topic_partition::TopicPartition;
pub use topics::{CreateTopic, DeleteTopic, ListTopics};
pub use transactions::{
    CommittedRead, CommittedRecords, GroupOffset, GroupOffsetRead, Transaction, TransactionRecord,
};

/// All operations of a run. Their order in the history has no meaning, only their times do.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History {
    operations: Vec<Operation>,
}

impl History {
    pub const fn new() -> Self {
        Self {
            operations: Vec::new(),
        }
    }

    pub fn push(&mut self, operation: Operation) -> OperationIndex {
        self.operations.push(operation);
        OperationIndex::new(self.operations.len() - 1)
    }

    pub fn operations(&self) -> &[Operation] {
        &self.operations
    }

    /// Mutable access to the operations. Tests of the checks use it to turn valid histories into invalid ones.
    pub fn operations_mut(&mut self) -> &mut Vec<Operation> {
        &mut self.operations
    }

    pub fn get(&self, index: OperationIndex) -> Option<&Operation> {
        self.operations.get(index.get())
    }
}

impl FromIterator<Operation> for History {
    fn from_iter<I: IntoIterator<Item = Operation>>(operations: I) -> Self {
        Self {
            operations: operations.into_iter().collect(),
        }
    }
}

impl Extend<Operation> for History {
    fn extend<I: IntoIterator<Item = Operation>>(&mut self, operations: I) {
        self.operations.extend(operations);
    }
}
