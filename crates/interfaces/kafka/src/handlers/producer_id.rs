//! InitProducerId: an id for an idempotent producer.

use flotilla_client::Client;

use super::{Call, Handled, transactions};
use crate::codec::errors::KafkaError;
use crate::codec::reader::Reader;
use crate::codec::writer::Writer;

const NONE: i64 = -1;

pub(super) async fn handle(
    call: &Call,
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    let transactional_id = request.nullable_string()?;
    let _timeout = request.i32()?;
    if call.version >= 3 {
        // Only transactional producers have an id before.
        let (_id, _epoch) = (request.i64()?, request.i16()?);
    }
    let allocated = match transactional_id {
        Some(_) => Err(transactions::refusal(call).code),
        None => {
            let allocated = client.allocate_producer_id().await;
            allocated.map_err(|error| match KafkaError::of(&error) {
                // Clients try again after it.
                KafkaError::LEADER_NOT_AVAILABLE => KafkaError::REQUEST_TIMED_OUT,
                known => known,
            })
        }
    };
    response.throttle_time();
    response.i16(allocated.err().unwrap_or(KafkaError::NONE).0);
    let (id, epoch) = allocated.map_or((NONE, -1), |(id, epoch)| (id as i64, epoch as i16));
    response.i64(id);
    response.i16(epoch);
    response.end();
    Ok(())
}
