//! Consumer groups: the members of a group share the partitions of its topics, and the group stores the
//! committed offsets.
//!
//! ```text
//!   coordinator <- heartbeats -> session task -> assignment -> poll -> Consumer of the partitions
//!                                             <- releases <-
//! ```
//!
//! [`holdings`] tracks what to read, commit and release. The session maintains the membership.
//! [`GroupConsumer`] performs the resulting actions. The coordinator assigns the partitions.

mod assignment;
mod config;
mod group_consumer;
mod group_offsets;
mod holdings;
#[cfg(test)]
mod holdings_test;
mod missed;
pub(crate) mod offsets;
mod poll_monitor;
mod session;

pub(crate) use assignment::Assignment;
pub use assignment::HeldPartition;
pub use config::{GroupConfig, Subscription};
pub use group_consumer::GroupConsumer;
pub use group_offsets::GroupOffsets;
pub use missed::MissedRecords;
pub use offsets::CommittedOffset;
