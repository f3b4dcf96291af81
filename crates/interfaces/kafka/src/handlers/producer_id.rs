//! InitProducerId: an id and an epoch for an idempotent or transactional producer.

use flotilla_client::Client;
use flotilla_client::internal::kafka_transactions::{
    InitTransactionsRequest, KafkaTransactions, TransactionProducer,
};
use flotilla_local::AclTarget;
use flotilla_types::kafka_acl::AclOperation;

use super::acl_checks;
use super::transactions::{call_error, refusal_error, to_stored, write_producer};
use super::{Call, Handled};
use crate::codec::errors::KafkaError;
use crate::codec::reader::Reader;
use crate::codec::writer::Writer;

/// The id and epoch of a producer that has none.
const NONE: (i64, i16) = (-1, -1);
/// The first version with `PRODUCER_FENCED`.
const FENCED_SINCE: i16 = 4;

pub(super) async fn handle(
    call: &Call,
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    let transactional_id = request.nullable_string()?;
    let timeout_ms = request.i32()?;
    let (id, epoch) = match call.version {
        3.. => (request.i64()?, request.i16()?),
        _ => NONE,
    };
    let producer = match transactional_id {
        None => allocate(call, client).await,
        Some(_) if (id, epoch) != NONE && (id < 0 || epoch < 0) => Err(KafkaError::INVALID_REQUEST),
        Some(transactional_id) => {
            let wanted = InitTransactionsRequest {
                transactional_id: to_stored(&transactional_id),
                timeout_ms: u32::try_from(timeout_ms).unwrap_or(0),
                current: (id >= 0).then_some(TransactionProducer {
                    id: id as u64,
                    epoch: epoch as u32,
                }),
            };
            initialize(call, client, &wanted).await
        }
    };
    response.throttle_time();
    response.i16(producer.err().unwrap_or(KafkaError::NONE).0);
    write_producer(response, producer.ok());
    response.end();
    Ok(())
}

/// Without a transactional id, a producer always gets a new id.
async fn allocate(call: &Call, client: &Client) -> Result<TransactionProducer, KafkaError> {
    if acl_checks::require(call, AclOperation::Write, AclTarget::AnyTopic).is_err() {
        acl_checks::require(call, AclOperation::IdempotentWrite, AclTarget::Cluster)
            .map_err(|error| error.code)?;
    }
    let allocated = client.allocate_producer_id().await;
    let (id, epoch) = allocated.map_err(|error| match KafkaError::of(&error) {
        // Clients try again after it.
        KafkaError::LEADER_NOT_AVAILABLE => KafkaError::REQUEST_TIMED_OUT,
        known => known,
    })?;
    Ok(TransactionProducer {
        id,
        epoch: epoch.into(),
    })
}

async fn initialize(
    call: &Call,
    client: &Client,
    wanted: &InitTransactionsRequest,
) -> Result<TransactionProducer, KafkaError> {
    let initialized = KafkaTransactions::new(client).call(wanted).await;
    let initialized = initialized.map_err(call_error)?;
    match refusal_error(initialized.refusal, call.field_since(FENCED_SINCE)) {
        KafkaError::NONE => initialized.producer.ok_or(KafkaError::UNKNOWN_SERVER_ERROR),
        error => Err(error),
    }
}
