//! Consumer groups: members that share partitions, and their committed offsets.
//!
//! Memberships, assignments and offsets are replicated by the group's coordinator. Heartbeats are kept in
//! memory. [`crate::core::coordinators`] contains the parts that groups and jobs have in common.

mod commit;
mod describe;
mod kafka;
mod membership;
mod messages;
mod pattern_rights;
mod patterns;
mod rebalance;
mod service;
mod settle;
mod topic_access;

pub(crate) use rebalance::rebalance;
pub(crate) use service::GroupService;
