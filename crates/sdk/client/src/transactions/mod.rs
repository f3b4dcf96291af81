//! Transactions: records for several partitions and offsets of a consumer group, all or nothing.

mod batches;
mod commit;
mod handle;

pub(crate) use commit::commit;
pub use commit::{Committed, Transaction};
pub use handle::Transactions;

/// The time that a node gets for one call. It waits for several replicated writes.
const RESPONSE_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(10);
