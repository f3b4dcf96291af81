//! The status of a queue as metrics. Only the node that delivers has these series.

use flotilla_client::admin::QueueProblem;
use flotilla_protocol::v1::QueueStatus;
use flotilla_protocol::v1::queue_status::Problem;
use flotilla_types::WorkName;
use metrics::{Gauge, describe_gauge, gauge};

/// A gauge with this value has no series.
pub(crate) const UNKNOWN: f64 = f64::NAN;

const DUE: &str = "flotilla_queue_due_messages";
const DELAYED: &str = "flotilla_queue_delayed_messages";
const BLOCKED: &str = "flotilla_queue_blocked_messages";
const PROBLEM: &str = "flotilla_queue_problem";
const PROBLEMS: [(Problem, QueueProblem); 3] = [
    (Problem::LeasesExpire, QueueProblem::LeasesExpire),
    (Problem::NoWorkers, QueueProblem::NoWorkers),
    (Problem::Stalled, QueueProblem::Stalled),
];

pub(crate) fn describe_metrics() {
    describe_gauge!(
        DUE,
        "Messages of a queue that wait for a worker, including those that were not read yet"
    );
    describe_gauge!(
        DELAYED,
        "Messages of a queue that wait for the time of their next attempt"
    );
    describe_gauge!(
        BLOCKED,
        "Messages of a queue that wait for an earlier message"
    );
    describe_gauge!(PROBLEM, "1 while a queue has this problem");
}

pub(crate) struct QueueGauges {
    due: Gauge,
    delayed: Gauge,
    blocked: Gauge,
    problems: [(Problem, Gauge); 3],
}

impl QueueGauges {
    pub(crate) fn new(queue: &WorkName) -> Self {
        Self {
            due: gauge!(DUE, "subscription" => queue.to_string()),
            delayed: gauge!(DELAYED, "subscription" => queue.to_string()),
            blocked: gauge!(BLOCKED, "subscription" => queue.to_string()),
            problems: PROBLEMS.map(|(problem, label)| {
                let gauge = gauge!(PROBLEM, "subscription" => queue.to_string(), "problem" => label.as_str());
                (problem, gauge)
            }),
        }
    }

    pub(crate) fn set(&self, status: &QueueStatus) {
        self.due.set(status.due.map_or(UNKNOWN, |due| due as f64));
        self.delayed.set(status.delayed as f64);
        self.blocked.set(status.blocked as f64);
        for (problem, gauge) in &self.problems {
            gauge.set(u8::from(status.problem() == *problem));
        }
    }
}

impl Drop for QueueGauges {
    /// Another node may deliver now.
    fn drop(&mut self) {
        let problems = self.problems.iter().map(|(_, gauge)| gauge);
        for gauge in problems.chain([&self.due, &self.delayed, &self.blocked]) {
            gauge.set(UNKNOWN);
        }
    }
}
