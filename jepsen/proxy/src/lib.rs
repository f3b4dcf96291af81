//! A proxy that injects network faults. Processes on one machine connect through it. A test determines the faults
//! for every pair of processes and for each direction.
//!
//! ```text
//!   client ──► route ──► node 1          forth: from the dialer to the listener
//!   client ──► route ──► node 2          back:  from the listener to the dialer
//!   node 1 ──► route ──► node 2
//!   node 2 ──► route ──► node 1          every route has its own address, so that the
//!                                        proxy can distinguish node 1 and node 2
//! ```
//!
//! Processes that connect from different addresses can share a port: [`Network::split`] gives each such address its
//! own route.
//!
//! Faults are visible to applications as they are with TCP. If a route is interrupted, its connections stay open,
//! and the data arrives completely and in order when the interruption ends. Within a connection, data is never
//! lost, duplicated or reordered: such faults would require knowledge of the messages. The proxy forwards TLS
//! unchanged. Only [`Network::open_for_kafka`] reads messages, to delay the ends of transactions.
//!
//! Invariants:
//!
//! 1. A connection buffers at most [`HELD_BYTES_MAX`] in each direction. Beyond that, the proxy stops reading, so
//!    the sender must wait.
//! 2. Nothing outlives its [`Network`]: tasks and sockets end with it.
//! 3. A fault without traffic proves nothing. Every route therefore counts the traffic that was affected by a
//!    fault.

mod connection;
mod counters;
mod held;
mod intake;
mod lane;
mod late_end;
mod listener;
mod network;
mod orders;
mod pace;
mod pipe;
mod plan;
mod report;
mod route;
mod sides;
#[cfg(test)]
mod tests;
mod ways;

pub use counters::{DirectionCounts, RouteCounts};
pub use held::HELD_BYTES_MAX;
pub use late_end::LateEnds;
pub use network::{Network, NoSuchEnd, SplitError};
pub use plan::{Condition, CutOptions, Direction, NewConnections, OnHeal, Plan, Slow};
pub use report::RouteReport;
pub use route::{OpenError, Route, RouteOptions};
