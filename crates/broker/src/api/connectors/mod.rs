//! Connectors: their configuration, and what the nodes that capture changes report.
//!
//! ```text
//!   create, alter, delete, request ──► metadata group ──► watch ──► the node that captures
//!   list ◄── state ◄── coordinator of the job ◄── report ──────────────┘
//! ```
//!
//! The capture itself is not in this crate: it uses the public API, as any client does.

mod change;
mod messages;
mod questions;
mod secrets;
mod service;
pub(crate) mod topics;

use flotilla_state::metadata::{WorkId, WorkKind};
use flotilla_types::WorkName;

pub(crate) use change::drop_slot;
pub(crate) use messages::{Config, check};
pub(crate) use secrets::seal;
pub(crate) use service::ConnectorService;

pub(crate) fn work_id(name: WorkName) -> WorkId {
    WorkId {
        kind: WorkKind::Connector,
        name,
    }
}
