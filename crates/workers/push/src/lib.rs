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

mod access_token;
mod attempt;
mod cloud_event;
mod dead_letter;
mod delay;
mod delivery;
mod expiry;
mod failing;
mod lag;
mod ledger;
mod letters;
mod limits;
mod messages;
mod progress;
mod queue;
mod reader;
mod recipient;
mod recovery;
mod redrive_body;
mod refetches;
mod report;
mod requests;
mod secret;
mod signature;
mod subscriptions;
mod survey;
mod trace;
mod traced_attempt;
mod window;

pub use subscriptions::{PushConfig, run};
