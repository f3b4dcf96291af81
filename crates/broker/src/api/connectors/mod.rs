//! Connectors: their configuration, and what the nodes that capture changes report.
//!
//! ```text
//!   create, alter, delete, request ──► metadata group ──► watch ──► the node that captures
//!   list ◄── state ◄── coordinator of the job ◄── report ──────────────┘
//! ```
//!
//! A deleted connector whose replication slot still exists stays in the metadata. It is paused, and only nodes and the doctor
//! see it. So its progress and its owner are kept, and the log that its database retains is still watched.
//!
//! The capture itself is not in this crate: it uses the public API, as any client does.

mod change;
mod config;
mod creation;
mod deletion;
mod messages;
mod offsets;
mod questions;
mod secrets;
mod service;
mod subjects;
pub(crate) mod topics;
mod verifications;

use flotilla_state::metadata::{WorkId, WorkKind};
use flotilla_types::WorkName;

pub(crate) use config::{Activity, Config, check, check_change, check_level};
pub(crate) use creation::{NewConnector, creation};
pub(crate) use deletion::{drop_slot, keeping};
pub(crate) use messages::connector as describe;
pub(crate) use secrets::seal;
pub(crate) use service::ConnectorService;

pub(crate) fn work_id(name: WorkName) -> WorkId {
    WorkId {
        kind: WorkKind::Connector,
        name,
    }
}
