//! Collects the evidence that [`continuity`](crate::continuity) decides on, and acts on the decisions.
//!
//! It writes nothing to the database, and reads a table only after the table has got a new file.

mod alarm;
mod log;
mod partitions;
mod probe;
mod server;
mod survey;
mod tables;
mod unused;

pub(super) use self::alarm::Alarm;
pub(super) use self::log::{HEARTBEAT, LogProof};
pub(super) use self::partitions::Partitions;
pub(super) use self::server::{SlotProof, read_history};
pub(super) use self::tables::{TableCheck, TableProof, owes_deletes};
