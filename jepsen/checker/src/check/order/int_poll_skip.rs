//! **int-poll-skip.** Within one response, no record of a partition is skipped, as far as the log is known and was
//! not deleted by retention. Partitions that are rebalanced in the meantime are ignored.
//!
//! Source: Jepsen's Kafka workload, `int-poll-skip`.

use crate::check::Checker;
use crate::report::{Findings, Property};
use crate::view::{Poll, StepAnomaly, View};

pub(crate) struct IntPollSkip;

impl Checker for IntPollSkip {
    fn check(&self, view: &View<'_>, findings: &mut Findings) {
        for step in &view.poll_steps {
            if step.poll != Poll::Within || step.anomaly != StepAnomaly::Skip {
                continue;
            }
            let partition = view.partitions[step.partition].name;
            let what = || {
                format!(
                    "one answer has offset {} and then {}, with records in between",
                    step.from, step.to
                )
            };
            let property = Property::IntPollSkip;
            findings.add(property, Some(partition), &step.operations[1..], what);
        }
    }
}
