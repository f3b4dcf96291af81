//! The replicated log: records survive killed nodes, damaged disks and wrong clocks, and can be read from every node.

mod all_nodes_killed_at_once;
mod any_node_serves;
pub(crate) mod bad_batches;
mod compaction;
mod conditional_appends;
pub(crate) mod damaged_replica;
mod disk_full;
mod expired_records;
mod follower_away;
pub(crate) mod forgotten_producers;
mod leader_killed;
mod message_ids;
mod offsets_out_of_range;
mod records_deleted;
mod single_node;
mod slow_followers;
mod slow_readers;
mod small_volume;
mod wrong_clock;
