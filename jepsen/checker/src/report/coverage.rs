//! Counts what a run has tested.

use std::collections::BTreeMap;
use std::fmt;

use serde::Serialize;

use super::Lateness;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Coverage {
    pub ok: usize,
    pub failed: usize,
    pub unknown: usize,
    /// Calls with an unknown outcome that may have changed something.
    pub unknown_changes: usize,
    pub acknowledged_records: usize,
    /// Sent records for which the history contains the sequence that their producer assigned.
    pub numbered_records: usize,
    /// Records that consumers received. A record counts each time it was received.
    pub consumed_records: usize,
    /// Messages that endpoints of subscriptions accepted. A message counts each time it was accepted.
    pub accepted_deliveries: usize,
    /// The part of them that the endpoint had already accepted.
    pub repeated_deliveries: usize,
    pub dead_letters: usize,
    /// Messages of queues that a worker has received.
    pub jobs: usize,
    /// How often workers have received them.
    pub runs: usize,
    /// The runs that began while no fault had an effect.
    pub undisturbed_runs: usize,
    /// `None` if no scheduled message was published.
    pub scheduled: Option<Lateness>,
    /// Events in the topics of captured tables.
    pub captured_changes: usize,
    /// How often each fault was injected.
    pub faults: BTreeMap<String, usize>,
}

impl fmt::Display for Coverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} calls ok, {} failed, {} unknown, {} records acknowledged, {} consumed, {} faults",
            self.ok,
            self.failed,
            self.unknown,
            self.acknowledged_records,
            self.consumed_records,
            self.faults.values().sum::<usize>()
        )?;
        if self.accepted_deliveries > 0 {
            let (accepted, repeated) = (self.accepted_deliveries, self.repeated_deliveries);
            let letters = self.dead_letters;
            write!(
                f,
                ", {accepted} delivered ({repeated} repeated, {letters} dead letters)"
            )?;
        }
        if self.jobs > 0 {
            write!(
                f,
                ", {} runs of {} jobs ({} without a fault)",
                self.runs, self.jobs, self.undisturbed_runs
            )?;
        }
        if let Some(scheduled) = &self.scheduled {
            write!(f, ", {scheduled}")?;
        }
        if self.captured_changes > 0 {
            write!(f, ", {} changes captured", self.captured_changes)?;
        }
        Ok(())
    }
}
