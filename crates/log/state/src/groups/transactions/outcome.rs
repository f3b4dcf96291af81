//! The outcomes of commands for transactions.

use super::Producer;
use crate::groups::kafka::KafkaRejection;
use crate::transaction::TransactionNumber;

/// The state of a transactional id after a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TransactionStatus {
    pub producer: Producer,
    /// The transaction that is open or ending.
    pub number: Option<TransactionNumber>,
}

/// Why a command was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransactionRejection {
    /// The only transaction of the id has committed.
    AlreadyCommitted,
    /// The previous transaction is still ending.
    Concurrent,
    Fenced,
    /// No transaction is open, or it has ended with the other verdict.
    InvalidState,
    /// There are too many transactional ids or participants.
    Limit,
    /// The command must be repeated with a spare producer id.
    NeedsProducerId,
    NotEnlisted,
    /// The open transaction has this number, and the decision names another.
    OtherTransaction(TransactionNumber),
    /// The transactional id is unknown, or has another producer id.
    UnknownProducer,
}

/// Why a group does not take the offsets of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StageRejection {
    /// The coordinator of the group already has the marker.
    Ended,
    Group(KafkaRejection),
}
