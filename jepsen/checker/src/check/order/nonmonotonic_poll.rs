//! **nonmonotonic-poll.** The first record that a process reads from a partition has a greater offset than the last
//! one that it read before. An assignment, a seek, a crash or a rebalance of the partition resets this condition.
//!
//! Source: Jepsen's Kafka workload, `nonmonotonic-poll`.

use crate::check::Checker;
use crate::report::{Findings, Property};
use crate::view::{Poll, StepAnomaly, View};

pub(crate) struct NonmonotonicPoll;

impl Checker for NonmonotonicPoll {
    fn check(&self, view: &View<'_>, findings: &mut Findings) {
        for step in &view.poll_steps {
            if step.poll != Poll::Between || step.anomaly != StepAnomaly::Back {
                continue;
            }
            let partition = view.partitions[step.partition].name;
            let what = || format!("a process read offset {} and next {}", step.from, step.to);
            let property = Property::NonmonotonicPoll;
            findings.add(property, Some(partition), &step.operations, what);
        }
    }
}
