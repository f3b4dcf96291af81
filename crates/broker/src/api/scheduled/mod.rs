//! Scheduled messages: accepts, lists and cancels them, and redrives those that have failed.
//!
//! ```text
//!   schedule ──► internal topic ──► the owner of a job for each partition ──► target topic
//!   list, cancel ── question ──────────┘
//! ```
//!
//! The owners publish the messages. They are not in this crate, because they use the public API.

mod canceling;
mod failed;
mod failed_sizes;
mod forgetting;
mod labels;
mod letters;
mod listing;
mod load;
mod place;
mod questions;
mod rights;
mod service;
mod sizes;
mod storing;
mod topics;

pub(crate) use load::scheduled_load;
pub(crate) use service::ScheduledService;
pub(crate) use sizes::ScheduledSizes;
