//! Push delivery: sends the messages of a topic to an HTTP endpoint.
//!
//! ```text
//!   subscriptions ──► worker ──► Delivery, on one node ──► endpoint
//!                                  │   │
//!                                  │   └──► NAME_errors: messages that could not be delivered
//!                                  └──────► progress topic: what a successor needs to continue
//! ```
//!
//! Delivery is at least once. A message is done when the endpoint has accepted it or its dead letter is stored.
//! The outcomes are saved in the progress topic, in batches. After a failure, another node repeats only the
//! attempts whose outcome was not saved.
//!
//! `delivery` coordinates the parts. A message goes from `reading` to the `backlog`, and through `filtering` to `attempts`,
//! which call the `endpoint` within the limits of `throttle`. After a failed attempt, `retries` schedules it again or
//! hands it to `dead_letters`. `progress` stores the outcomes.
//!
//! This crate uses only the public client and does not depend on the broker.

mod attempts;
mod backlog;
mod context;
mod dead_letters;
mod delivery;
mod endpoint;
mod expiry;
mod filtering;
mod limits;
mod metadata_changes;
mod parked;
mod pausing;
mod progress;
mod reading;
mod report;
mod requests;
mod retries;
mod settings;
mod subscriptions;
mod throttle;
mod topic;
mod trace;

pub use subscriptions::{PushConfig, run};
