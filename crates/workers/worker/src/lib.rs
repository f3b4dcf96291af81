//! Runs cluster-wide work, such as the delivery of a subscription, on one node at a time.
//!
//! ```text
//!   configuration ──► Supervisor on each node ── owns the job? ──► Work::run on one of them
//!                         preference by name          │
//!                                                     └ coordinator: one owner, with a fencing token
//! ```
//!
//! Each piece of work is a job. The name of the job and the id of the node determine the rank of each node, which
//! spreads the work evenly. The first-ranked node takes a free job at once. The others wait for a short delay, and
//! take it if the nodes ahead of them are down. A failed owner is replaced after its session timeout.
//!
//! The owner appends the events of its state to a topic, see [`Journal`]. The next owner restores the state from there.
//! After a panic in the work or in one of its [`Tasks`], the job is released and starts again.
//! Work that stops one owner after the other is parked.
//!
//! This crate is independent of the kind of work.

mod clock;
mod envelope;
mod journal;
mod limits;
mod parking;
mod questions;
mod rank;
mod shortcoming;
mod supervisor;
mod tasks;
mod work;

pub use clock::Clock;
pub use journal::{Entry, Incarnation, Journal, JournalPlace, MissedRecoveries, Progress};
pub use questions::receive_questions;
pub use shortcoming::Shortcoming;
pub use supervisor::{Configured, Supervisor};
pub use tasks::{Tasks, child_task, spawn_child};
pub use work::{Assignment, Work};
