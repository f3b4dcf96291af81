//! Transactions: records for several partitions and offsets of a consumer group, all or nothing.

mod batches;
mod commit;
mod handle;

use flotilla_protocol::limits::TRANSACTION_LIST_BYTES_MAX;
use flotilla_protocol::v1::transactions_client::TransactionsClient;

use crate::NodeChannel;

pub(crate) use commit::commit;
pub use commit::{Committed, Transaction};
pub use handle::Transactions;

pub(crate) fn transactions_client(channel: NodeChannel) -> TransactionsClient<NodeChannel> {
    TransactionsClient::new(channel).max_decoding_message_size(TRANSACTION_LIST_BYTES_MAX)
}

/// The time that a node gets for one call. It waits for several replicated writes.
const RESPONSE_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(10);
