//! Records: publish, fetch, follow and search.

mod all_partitions;
pub(crate) mod fetch;
mod json_payload;
mod memory;
pub(crate) mod positions;
pub(crate) mod publish;
pub(crate) mod publish_many;
mod reachable;
pub(crate) mod record;
pub(super) mod search;
pub(super) mod tail;
