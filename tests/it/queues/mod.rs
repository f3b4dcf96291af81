//! Queues, and Kafka's share groups on top of them.

mod access;
mod failures;
mod interfaces;
mod settlements;
mod share_groups;
mod worker;
