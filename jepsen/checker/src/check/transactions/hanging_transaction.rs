//! **hanging-transaction.** At the end, a reader of committed records reaches the end of the log on every replica.
//!
//! Source: every transaction ends, at the latest after its timeout. KIP-890 describes how they can hang in Kafka.

use crate::check::Checker;
use crate::report::{Findings, Property};
use crate::view::View;

pub(crate) struct HangingTransaction;

impl Checker for HangingTransaction {
    fn check(&self, view: &View<'_>, findings: &mut Findings) {
        for (partition, log) in &view.transactions.partitions {
            for (node, read, _) in &log.finals {
                let (next, end) = (read.found.next, read.found.end);
                if next < end {
                    let what = || {
                        format!("on node {node} readers wait at {next}, and the log ends at {end}")
                    };
                    let property = Property::HangingTransaction;
                    findings.add(property, Some(partition), &[read.operation], what);
                }
            }
        }
    }
}
