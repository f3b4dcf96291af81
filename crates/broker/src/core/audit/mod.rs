//! The audit log: who has changed what, as JSON records in an internal topic.
//!
//! ```text
//!   request ── layer ── dispatcher: Call::audit ── response ── layer ── queue ── writer ── _flotilla.audit
//! ```
//!
//! The node that a client calls records the change, not the nodes to which it forwards the call. A change does not depend on
//! the log: an operator must be able to shorten the retention of a topic while all disks are full.

mod change;

mod layer;
mod log;
mod repeats;

pub(crate) use change::Change;
pub(crate) use layer::{Noted, through};
pub(crate) use log::{AuditLog, TOPIC};
