//! **poll-skip.** The first record that a process reads from a partition directly follows the last one that it read
//! before, as far as the log is known and was not deleted by retention. An assignment, a seek, a crash or a
//! rebalance of the partition resets this condition.
//!
//! Source: Jepsen's Kafka workload, `poll-skip`.

use crate::check::Checker;
use crate::report::{Findings, Property};
use crate::view::{Poll, StepAnomaly, View};

pub(crate) struct PollSkip;

impl Checker for PollSkip {
    fn check(&self, view: &View<'_>, findings: &mut Findings) {
        for step in &view.poll_steps {
            if step.poll != Poll::Between || step.anomaly != StepAnomaly::Skip {
                continue;
            }
            let partition = view.partitions[step.partition].name;
            let what = || {
                format!(
                    "a process read offset {} and next {}, with records in between",
                    step.from, step.to
                )
            };
            let property = Property::PollSkip;
            findings.add(property, Some(partition), &step.operations, what);
        }
    }
}
