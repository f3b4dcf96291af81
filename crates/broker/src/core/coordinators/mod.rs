//! Coordinators of consumer groups, jobs and services. Each of them belongs to one coordinator.
//!
//! ```text
//!   gRPC ── groups, jobs ── route ──┬── here: the coordinator, led by this node
//!                                   └── elsewhere: the same call, forwarded to its leader
//!
//!   controllers::coordinators: on the leader, ends sessions that have timed out and assigns partitions
//! ```
//!
//! State that must survive a failure is replicated. Heartbeats are not: the leader keeps the time of the last
//! one in memory. A new leader therefore waits a whole session timeout before it considers a member or an owner
//! gone.

mod listing;
mod placement;

pub(crate) use listing::{Listed, Listing, list_coordinated};
pub(crate) use placement::{Coordinated, coordinator_of, coordinators_here, no_leader};
