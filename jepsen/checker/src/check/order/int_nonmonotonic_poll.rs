//! **int-nonmonotonic-poll.** Within one response, the offsets of a partition increase. Partitions that are
//! rebalanced in the meantime are ignored.
//!
//! Source: Jepsen's Kafka workload, `int-nonmonotonic-poll`.

use crate::check::Checker;
use crate::report::{Findings, Property};
use crate::view::{Poll, StepAnomaly, View};

pub(crate) struct IntNonmonotonicPoll;

impl Checker for IntNonmonotonicPoll {
    fn check(&self, view: &View<'_>, findings: &mut Findings) {
        for step in &view.poll_steps {
            if step.poll != Poll::Within || step.anomaly != StepAnomaly::Back {
                continue;
            }
            let partition = view.partitions[step.partition].name;
            let what = || format!("one answer has offset {} and then {}", step.from, step.to);
            let property = Property::IntNonmonotonicPoll;
            findings.add(property, Some(partition), &step.operations[1..], what);
        }
    }
}
