//! InitProducerId: an id for an idempotent producer.

use flotilla_client::Client;

use super::{Call, Exchange, Handled, transactions};
use crate::codec::errors::KafkaError;

const NONE: i64 = -1;

pub(super) async fn answer(
    call: &Call,
    client: &Client,
    (request, answer): Exchange<'_>,
) -> Handled {
    let transactional_id = request.nullable_string()?;
    let _timeout = request.i32()?;
    if call.version >= 3 {
        // Only transactional producers have an id before.
        let (_id, _epoch) = (request.i64()?, request.i16()?);
    }
    let allocated = match transactional_id {
        Some(_) => Err(transactions::refusal(call).error),
        None => {
            let allocated = client.allocate_producer_id().await;
            allocated.map_err(|error| match KafkaError::of(&error) {
                // Clients try again after it.
                KafkaError::LEADER_NOT_AVAILABLE => KafkaError::REQUEST_TIMED_OUT,
                known => known,
            })
        }
    };
    answer.i32(0);
    answer.i16(allocated.err().unwrap_or(KafkaError::NONE).0);
    let (id, epoch) = allocated.map_or((NONE, -1), |(id, epoch)| (id as i64, epoch as i16));
    answer.i64(id);
    answer.i16(epoch);
    answer.end();
    Ok(())
}
