//! **torn-transaction.** If a record or the offset of a transaction was ever read, every replica returns all of its
//! records at the end, unless they were deleted or replaced. This also holds if the outcome of its commit is unknown.
//!
//! Source: all participants get the same verdict. KAFKA-17754 describes torn transactions in Kafka.

use crate::check::Checker;
use crate::report::{Findings, Property};
use crate::view::View;

pub(crate) struct TornTransaction;

impl Checker for TornTransaction {
    fn check(&self, view: &View<'_>, findings: &mut Findings) {
        for transaction in &view.transactions.all {
            if let Some(witness) = transaction.seen_by
                && let Some((record, read)) = view.transactions.missing_of(transaction)
            {
                let value = record.value;
                let what = || format!("{value} is missing, and a part of its transaction was read");
                let operations = [transaction.operation, witness, read];
                let property = Property::TornTransaction;
                findings.add(property, Some(&record.partition), &operations, what);
            }
        }
    }
}
