//! Consumer groups: members that share partitions, and their committed offsets.
//!
//! Memberships, assignments and offsets are replicated by the group's coordinator. Heartbeats are kept in
//! memory. [`crate::core::coordinators`] contains the parts that groups and jobs have in common.

mod commit;
mod describe;
mod inbox_members;
mod kafka;
mod lag_selection;
mod list;
mod membership;
mod messages;
mod pattern_rights;
mod patterns;
mod pending_offsets;
mod rebalance;
mod service;
mod settle;
mod topic_access;

pub(crate) use commit::check_commits;
pub(crate) use inbox_members::{
    Standing, Standings, UNCHECKED, registry_here, service_of_inbox_group,
};
pub(crate) use rebalance::{rebalance, rebalance_inbox};
pub(crate) use service::GroupService;
