//! **scheduled-early.** No scheduled message has a timestamp before the time at which it was due. Only in a run with
//! wrong clocks can it be earlier, by the difference between clocks that the nodes tolerate.
//!
//! Source: a message is never published before it is due.

use crate::check::Checker;
use crate::report::{Findings, Property};
use crate::view::View;

pub(crate) struct ScheduledEarly;

impl Checker for ScheduledEarly {
    fn check(&self, view: &View<'_>, findings: &mut Findings) {
        for (value, message) in &view.schedule.messages {
            let result = view.schedule.results.get(message.partition.topic());
            let Some((end, request, _)) = result else {
                continue;
            };
            let earliest_ms = message.delays_ms().min().unwrap_or(0);
            if earliest_ms < -request.clock_difference_ms {
                let what = || {
                    let early_ms = -earliest_ms;
                    format!("the scheduled message {value} was published {early_ms} ms too early")
                };
                let operations = [message.operation, *end];
                let property = Property::ScheduledEarly;
                findings.add(property, Some(message.partition), &operations, what);
            }
        }
    }
}
