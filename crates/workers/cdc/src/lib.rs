//! Change capture: writes the changes of PostgreSQL tables to topics, each exactly once.
//!
//! ```text
//!   replication slot ──► capture ──► events ──► lanes, one per partition ──► topics
//!                           ▲                      │
//!   tables ──── copy ───────┘      confirmed ◄─────┘
//! ```
//!
//! One node captures the changes of a connector. Each batch contains the position of its last change, so a successor knows
//! what the partitions have. The database may remove its log only when a majority of the replicas has the changes.
//!
//! This crate uses only the public client and does not depend on the broker.

mod access;
mod avro;
mod capture;
mod certificates;
mod change;
mod connectors;
mod context;
mod continuity;
mod copy;
mod copy_scope;
mod dead_letter;
mod deleted_topics;
mod doctor;
mod error;
mod event;
mod event_checks;
mod events;
mod finding;
mod hidden;
mod json;
mod lanes;
mod lifecycle;
mod limits;
mod outbox;
mod own_thread;
mod paused;
mod pipeline;
mod position;
mod progress;
mod publication;
mod questions;
mod queue;
#[cfg(test)]
mod queue_test;
mod renamed;
mod report;
mod resolve;
mod server;
mod setup;
mod sink;
mod steps;
mod tables;
mod takeover;
mod verify;

pub use connectors::{CaptureConfig, run};
pub use context::Scratch;
pub use takeover::check_takeover;
