//! Checks of deduplication and fencing.

pub(super) mod fencing_token;
pub(super) mod guarded_write;
pub(super) mod idempotent_producer;
pub(super) mod message_id;
