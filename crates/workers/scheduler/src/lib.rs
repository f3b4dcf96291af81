//! Publishes scheduled messages when they are due.
//!
//! ```text
//!   waiting messages, an internal topic ──► index ──► rounds of due messages ──► their topics
//!                                             │
//!                                             └──► progress topic: what a successor needs to continue
//! ```
//!
//! Each partition of the internal topic is a job, which one node owns. Messages are published exactly once. A round is stored
//! before it is published, and the target partition stores how much of it has arrived. A successor publishes the rest.
//!
//! This crate uses only the public client and does not depend on the broker. Nodes accept, list and cancel scheduled messages.

mod cleanup;
mod context;
mod copies;
mod dispatcher;
mod index;
mod labels;
mod listing;
mod lost_messages;
mod payloads;
mod position;
mod progress;
mod questions;
mod reading;
mod refused;
mod report;
mod rounds;
mod schedule;

pub use schedule::{ScheduleConfig, run};
