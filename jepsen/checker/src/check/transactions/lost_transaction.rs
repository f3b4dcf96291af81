//! **lost-transaction.** If the commit of a transaction was acknowledged, every replica returns its records at the end,
//! unless they were deleted or replaced. If a part of it was read, `torn-transaction` reports the rest.
//!
//! Source: a commit is durable.

use crate::check::Checker;
use crate::report::{Findings, Property};
use crate::view::View;

pub(crate) struct LostTransaction;

impl Checker for LostTransaction {
    fn check(&self, view: &View<'_>, findings: &mut Findings) {
        for transaction in &view.transactions.all {
            if transaction.outcome.ok().is_some()
                && transaction.seen_by.is_none()
                && let Some((record, read)) = view.transactions.missing_of(transaction)
            {
                let what = || format!("{} is missing, and its commit succeeded", record.value);
                let operations = [transaction.operation, read];
                let property = Property::LostTransaction;
                findings.add(property, Some(&record.partition), &operations, what);
            }
        }
    }
}
