//! Transactions are not supported.

use super::response_error::Fault;
use super::{Call, Handled};
use crate::codec::errors::KafkaError;
use crate::codec::writer::Writer;

/// This is the only error at which all clients give up at once.
pub(super) fn refusal(call: &Call) -> Fault {
    let message = "transactions are not supported: remove transactional.id from the producer";
    tracing::warn!(client = call.client_id, "refused a Kafka client: {message}");
    Fault::new(KafkaError::TRANSACTIONAL_ID_AUTHORIZATION_FAILED, message)
}

/// ListTransactions: there are none.
pub(super) fn list(answer: &mut Writer) -> Handled {
    answer.i32(0);
    answer.i16(KafkaError::NONE.0);
    answer.empty_array(); // unknown filters
    answer.empty_array();
    answer.end();
    Ok(())
}
