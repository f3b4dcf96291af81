//! Queues, and Kafka's share groups on top of them.

mod access;
mod attempts;
mod failures;
mod interfaces;
mod order;
mod progress_leader;
mod retention;
mod rust_worker;
mod settlements;
mod share_fetches;
mod share_groups;
mod status;
mod worker;
