//! **send-order.** The acknowledged records that a pipelined producer has sent to a partition are in the order in which it
//! first sent them, even if some were refused and sent again.
//!
//! Source: "Order without idempotence" in Flotilla's guarantees. `nonmonotonic-send` leaves out records with several
//! attempts. They count here, because the producer sends a record again only after a definite error, and before any new one.
//!
//! Nodes of 0.1.0 do not give this guarantee. In a run with an upgrade, it begins when the last of them is gone.

use crate::check::Checker;
use crate::history::{Action, ClientKind};
use crate::report::{Findings, Property};
use crate::view::{Attempt, View};

pub(crate) struct SendOrder;

impl Checker for SendOrder {
    fn check(&self, view: &View<'_>, findings: &mut Findings) {
        let upgraded_at = view.last_time_of(&Action::Upgraded);
        let must_keep_order = |attempt: &&Attempt<'_>| {
            view.operations[attempt.operation].client == ClientKind::Pipelined
                && upgraded_at.is_none_or(|at| at <= attempt.invoked_at)
        };
        for partition in &view.partitions {
            let attempts = partition.attempts.iter().filter(must_keep_order);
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
