//! What the workers and the simulated cluster have seen in one run.

use std::collections::BTreeMap;
use std::fmt;

use flotilla_protocol::v1::SettlementOutcome;
use flotilla_protocol::v1::settlement::Action;

/// The partition and the offset of a record.
pub(super) type Position = (u32, u64);

/// Counts the owners, except those that have got the queue by a complete hand-over. Leases are valid within a tenure.
pub(super) type Tenure = u32;

/// The index of the event that has begun a lease.
pub(super) type LeaseId = usize;

#[derive(Default)]
pub(super) struct History {
    pub(super) is_ordered_by_key: bool,
    /// The records of the topic, with their keys.
    pub(super) records: BTreeMap<Position, Option<u8>>,
    /// Each with its time in milliseconds.
    pub(super) events: Vec<(u64, Event)>,
    /// Whether the stored progress had no unfinished message in the end.
    pub(super) is_drained: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Event {
    Leased {
        message: Position,
        tenure: Tenure,
        lease_ms: u32,
    },
    /// A worker has sent a settlement. The outcome is added when the response arrives.
    Sent {
        lease: LeaseId,
        action: Action,
        tenure: Tenure,
        is_forged: bool,
        outcome: Option<SettlementOutcome>,
    },
    /// The response has arrived for the event with this index.
    Responded(usize),
    DeadLetter(Position),
    Fault(Fault),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    Crash,
    HandOver,
    /// The owner's process is paused briefly.
    Pause,
    /// It is paused until another node has taken over, and then runs again.
    Stall,
    AppendRefused,
    /// Progress is stored, but the owner gets an error.
    AppendUnconfirmed,
}

impl Event {
    /// The name under which it is counted.
    pub(super) fn label(&self) -> String {
        match self {
            Self::Leased { .. } => "lease".to_owned(),
            Self::Sent {
                is_forged: true, ..
            } => "forged receipt".to_owned(),
            Self::Sent {
                action, outcome, ..
            } => match outcome {
                Some(outcome) => format!("{action:?}: {outcome:?}"),
                None => format!("{action:?}: no response"),
            },
            Self::Responded(_) => "response".to_owned(),
            Self::DeadLetter(_) => "dead letter".to_owned(),
            Self::Fault(fault) => format!("{fault:?}"),
        }
    }
}

impl fmt::Display for History {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(out, "ordered by key: {}", self.is_ordered_by_key)?;
        writeln!(out, "keys: {:?}", self.records)?;
        for (index, (at_ms, event)) in self.events.iter().enumerate() {
            writeln!(out, "{index:4} {at_ms:6} ms  {event:?}")?;
        }
        Ok(())
    }
}
