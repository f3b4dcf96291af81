//! **uncommitted-read.** A reader of committed records gets a record only if a transaction has sent it to this partition,
//! has asked for its commit before the read ended, and has not failed.
//!
//! Source: the isolation level `read_committed`; `G1a` and `precommitted-read` in Jepsen's Kafka workload.

use crate::check::Checker;
use crate::report::{Findings, Property};
use crate::view::View;

pub(crate) struct UncommittedRead;

impl Checker for UncommittedRead {
    fn check(&self, view: &View<'_>, findings: &mut Findings) {
        for (partition, log) in &view.transactions.partitions {
            for read in &log.reads {
                for seen in &read.found.records {
                    let sender = view.transactions.sender_of(seen.value);
                    let sender = sender.filter(|(_, record)| record.partition == **partition);
                    let (origin, operation) = match sender {
                        Some((sender, _)) if sender.may_be_committed_at(read.completed_at) => {
                            continue;
                        }
                        Some((sender, _)) if sender.outcome.is_failed() => {
                            ("an aborted transaction", sender.operation)
                        }
                        Some((sender, _)) => ("an open transaction", sender.operation),
                        None => ("no transaction", read.operation),
                    };
                    let what = || format!("offset {} was read, and is of {origin}", seen.offset);
                    let operations = [operation, read.operation];
                    findings.add(
                        Property::UncommittedRead,
                        Some(partition),
                        &operations,
                        what,
                    );
                }
            }
        }
    }
}
