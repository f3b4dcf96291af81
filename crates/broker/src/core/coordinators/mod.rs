//! Coordinators of consumer groups, jobs and services. Each of them belongs to one coordinator.
//!
//! ```text
//!   gRPC ── groups, jobs ── route ──┬── here: the coordinator, led by this node
//!                                   └── elsewhere: the same call, forwarded to its leader
//!
//!   maintenance: on the leader, ends sessions that have timed out and assigns partitions
//! ```
//!
//! State that must survive a failure is replicated. Heartbeats are not: the leader keeps the time of the last
//! one in memory. A new leader therefore waits a whole session timeout before it considers a member or an owner
//! gone.

mod listing;
mod maintenance;
mod placement;
mod route;
mod session_fields;
mod sessions;

pub(crate) use listing::{Listed, Listing};
pub(crate) use maintenance::run as run_maintenance;
pub(crate) use placement::Coordinated;
pub(crate) use route::{ANSWER_TIME, CoordinatorCall, not_leader, route, serve, without};
pub(crate) use session_fields::{read_client_name, read_session_timeout};
pub(crate) use sessions::{Session, Sessions};
