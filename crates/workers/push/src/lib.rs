//! Subscriptions: sends the messages of a topic to an HTTP endpoint, or leases them to the workers of a queue.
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
//! `delivery` coordinates the parts. A message goes from `reading` to the `backlog`, and through `filtering` or `decoding`
//! to `attempts`, which call the `endpoint` within the limits of `throttle`. After a failed attempt, `retries` schedules it again
//! or hands it to `dead_letters`. `progress` stores the outcomes. In a queue, `leases` takes the place of `attempts`.
//!
//! This crate does not depend on the broker. It uses the public client, and gets the calls of queues from the local interface.

mod attempted;
mod attempts;
mod backlog;
mod context;
mod dead_letters;
mod decoding;
mod delivery;
mod endpoint;
mod expiry;
mod filtering;
mod leases;
mod limits;
mod metadata_changes;
mod pace;
mod parked;
mod pausing;
mod progress;
mod queue_health;
mod reading;
mod report;
mod requests;
mod retries;
mod select;
mod selection_meter;
mod settings;
mod subscriptions;
mod takeover;
#[cfg(test)]
mod tests;
mod throttle;
mod topic;
mod trace;

pub use subscriptions::{PushConfig, run};
pub use takeover::check_takeover;
