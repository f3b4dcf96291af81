//! The values that the coordinator of a transaction and its participants share.

use std::fmt;

use flotilla_types::{FencingToken, ProducerEpoch, ProducerId};

/// Identifies a transaction in a cluster. Later transactions of a producer have greater numbers, so a late message
/// cannot affect them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TransactionNumber(u64);

/// How a transaction ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Verdict {
    Commit,
    Abort,
}

/// Ends a transaction in one of its participants.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Marker {
    pub number: TransactionNumber,
    /// The producer that has written the records of the transaction.
    pub producer: ProducerId,
    /// From now on, earlier epochs of the producer are fenced. It may be greater than the epoch of the records.
    pub epoch: ProducerEpoch,
    pub verdict: Verdict,
}

impl TransactionNumber {
    pub const fn new(value: u64) -> Self {
        Self(value)
    }

    /// The `count`-th transaction of a coordinator.
    pub const fn of_coordinator(coordinator: u8, count: u64) -> Self {
        Self(FencingToken::of_coordinator(coordinator, count).get())
    }

    pub const fn get(self) -> u64 {
        self.0
    }

    /// The position among the transactions of its coordinator.
    pub const fn count(self) -> u64 {
        FencingToken::new(self.0).count()
    }

    /// The coordinator that has begun the transaction.
    pub const fn coordinator(self) -> u8 {
        FencingToken::new(self.0).coordinator()
    }
}

impl fmt::Display for TransactionNumber {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
