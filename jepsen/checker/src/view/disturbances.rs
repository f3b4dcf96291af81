//! The periods in which a lease can be lost or delayed for reasons outside of its queue.

use crate::history::{Action, Nanos, Operation, Outcome};

/// For how long after the end of all faults nodes may still take over, and clients may still connect again.
const RECOVERY: Nanos = Nanos::new(5_000_000_000);

pub(crate) struct Disturbances {
    /// The start of each period, and its end if it has one.
    periods: Vec<(Nanos, Option<Nanos>)>,
}

impl Disturbances {
    /// The operations are in the order of their invocation.
    pub(super) fn new<'a>(operations: impl Iterator<Item = &'a Operation>) -> Self {
        let mut periods = Vec::new();
        let mut faulty_since = None;
        for operation in operations {
            let at = operation.invoked_at;
            match &operation.action {
                Action::Injecting | Action::Fault { .. } => {
                    faulty_since.get_or_insert(at);
                }
                Action::Healed => {
                    let start = faulty_since.take().unwrap_or(at);
                    periods.push((start, Some(at.saturating_add(RECOVERY))));
                }
                // The end of the run has killed a worker, possibly with leases that are not in the history.
                Action::Receive(call) if call.outcome == Outcome::Open => periods.push((at, None)),
                _ => {}
            }
        }
        periods.extend(faulty_since.map(|start| (start, None)));
        Self { periods }
    }

    pub(crate) fn overlap(&self, first: Nanos, last: Nanos) -> bool {
        self.periods
            .iter()
            .any(|(start, end)| *start <= last && end.is_none_or(|end| first < end))
    }
}
