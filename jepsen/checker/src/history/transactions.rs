//! Transactions, and reads of their results. Their partitions and groups appear in no other operations.

use serde::{Deserialize, Serialize};

use super::{Nanos, NodeNumber, Offset, RecordValue, SeenRecord, TopicPartition};

/// A transaction from its begin to its end. It succeeds if its commit is acknowledged, and fails if it can never commit.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Transaction {
    pub records: Vec<TransactionRecord>,
    pub offset: Option<GroupOffset>,
    /// When the producer first asked for the commit.
    pub commit_sent_at: Option<Nanos>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TransactionRecord {
    pub partition: TopicPartition,
    pub value: RecordValue,
    /// Only in a compacted topic. No record of a transaction deletes its key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<u32>,
    /// If it is not known, a deletion or a compaction may have removed the record.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub offset: Option<Offset>,
}

/// The offset that a transaction commits. A group has one partition, and later transactions have greater offsets.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GroupOffset {
    pub group: String,
    pub offset: Offset,
}

/// Reads the records of committed transactions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CommittedRead {
    pub partition: TopicPartition,
    /// Set for a read of a whole replica, after all faults have ended and the timeouts of all transactions have passed.
    pub final_of: Option<NodeNumber>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CommittedRecords {
    /// The read covers the offsets from `start` up to, but not including, `next`.
    pub start: Offset,
    pub next: Offset,
    /// The end of the log, including open transactions. Only that of a final read is checked.
    pub end: Offset,
    pub records: Vec<SeenRecord>,
}

/// Reads the committed offset of a group. The result has to be up to date.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GroupOffsetRead {
    pub group: String,
    /// Whether all transactions have ended.
    pub is_final: bool,
}
