//! Guarantees of transactions.

pub(super) mod hanging_transaction;
pub(super) mod lost_transaction;
pub(super) mod read_agreement;
pub(super) mod torn_transaction;
pub(super) mod transaction_offsets;
pub(super) mod uncommitted_read;
