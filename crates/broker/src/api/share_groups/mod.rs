//! Kafka's share groups. A group has one queue for each of its topics, and exists while it has a queue.
//!
//! Every member gets all partitions, so the members need no agreement, and nothing about them is replicated. The leader of
//! the group's coordinator keeps them in memory, for Kafka's tools. A new leader learns them from their next heartbeats.

mod administration;
mod members;
mod opening;
mod service;

pub(crate) use service::ShareGroupService;
