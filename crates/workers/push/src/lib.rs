//! Push delivery: sends the messages of a topic to an HTTP endpoint.
//!
//! ```text
//!   subscriptions ──► worker ──► Delivery, on one node ──► endpoint
//!                                  │   │
//!                                  │   └──► NAME_errors: messages that could not be delivered
//!                                  └──────► progress topic: what a successor needs to go on
//! ```
//!
//! Delivery is at least once. A message is done when the endpoint has accepted it or its dead letter is stored.
//! The outcomes are saved in the progress topic, in batches. After a failure, another node repeats only the
//! attempts whose outcome was not saved.
//!
//! This crate uses only the public client and does not depend on the broker.

mod attempts;
mod backlog;
mod dead_letters;
mod delivery;
mod endpoint;
mod expiry;
mod limits;
mod progress;
mod reading;
mod report;
mod requests;
mod retries;
mod subscriptions;
mod throttle;
mod topic;
mod trace;

pub use subscriptions::{PushConfig, run};
