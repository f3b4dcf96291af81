//! The limits that this crate enforces. `docs/limits.md` lists them.

/// Number of nodes that may stop, one after the other, just after they have taken over a subscription or connector. Then it is
/// parked.
pub(crate) const PARKING_STOPS_MAX: u32 = 2;
/// Time after a takeover in which the stop of a node is blamed on the subscription or connector, unless it has made progress,
/// in milliseconds.
pub(crate) const PARKING_PROBATION_MS: u64 = 3_000;
/// Time after which parked work is tried once more, in milliseconds. It is ten times as long after each further stop.
pub(crate) const PARKING_FIRST_MS: u64 = 60_000;
