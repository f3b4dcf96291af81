//! Transactions are not supported.

use super::response_error::ResponseError;
use super::{Call, Handled};
use crate::codec::errors::KafkaError;
use crate::codec::writer::Writer;

/// This is the only error at which all clients give up at once.
pub(super) fn refusal(call: &Call) -> ResponseError {
    let message = "transactions are not supported: remove transactional.id from the producer";
    tracing::warn!(client = call.client_id, "refused a Kafka client: {message}");
    ResponseError::new(KafkaError::TRANSACTIONAL_ID_AUTHORIZATION_FAILED, message)
}

/// ListTransactions: there are none.
pub(super) fn list(response: &mut Writer) -> Handled {
    response.throttle_time();
    response.i16(KafkaError::NONE.0);
    response.empty_array(); // unknown filters
    response.empty_array();
    response.end();
    Ok(())
}
