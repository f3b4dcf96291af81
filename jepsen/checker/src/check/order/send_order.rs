//! **send-order.** The acknowledged records that a pipelined producer has sent to a partition are in the order in which it
//! first sent them, even if some were refused and sent again.
//!
//! Source: "Order without idempotence" in Flotilla's guarantees. `nonmonotonic-send` leaves out records with several
//! attempts. They count here, because the producer sends a record again only after a definite error, and before any new one.

use crate::check::Checker;
use crate::history::ClientKind;
use crate::report::{Findings, Property};
use crate::view::{Attempt, View};

pub(crate) struct SendOrder;

impl Checker for SendOrder {
    fn check(&self, view: &View<'_>, findings: &mut Findings) {
        let is_pipelined = |attempt: &&Attempt<'_>| {
            view.operations[attempt.operation].client == ClientKind::Pipelined
        };
        for partition in &view.partitions {
            let attempts = partition.attempts.iter().filter(is_pipelined);
            let mut stored: Vec<_> = attempts
                .filter_map(|one| Some((one.value, one.fate.responded()?.1, one.operation)))
                .collect();
            // The values of a process increase in the order in which it first sends them.
            stored.sort_unstable();
            for pair in stored.windows(2) {
                let ((earlier, first, one), (later, second, other)) = (pair[0], pair[1]);
                if earlier.process() == later.process() && second < first {
                    let what =
                        || format!("{later} at offset {second} has overtaken {earlier} at {first}");
                    findings.add(
                        Property::SendOrder,
                        Some(partition.name),
                        &[one, other],
                        what,
                    );
                }
            }
        }
    }
}
