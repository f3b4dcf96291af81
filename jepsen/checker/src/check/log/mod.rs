//! Checks of the content of a partition.

pub(super) mod aborted_read;
pub(super) mod conditional_append;
pub(super) mod dense;
pub(super) mod duplicate;
pub(super) mod durable_reads;
pub(super) mod fresh_tail;
pub(super) mod inconsistent_offsets;
pub(super) mod invented_read;
pub(super) mod lost_write;
pub(super) mod newest_of_key;
pub(super) mod replica_equality;
pub(super) mod unseen;
