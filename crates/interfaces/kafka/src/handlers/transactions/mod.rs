//! Requests about transactions. Every node accepts them for every transactional id, and forwards them to the coordinator.
//!
//! Both versions of Kafka's protocol for transactions are served. In version 1, the client adds partitions and groups with
//! requests of their own. In version 2, Produce 12 and TxnOffsetCommit 5 add them, and EndTxn 5 raises the epoch.

mod describe;
mod end;
mod enlist;
mod offsets;
mod producers;

use flotilla_client::internal::group_names::stored_id;
use flotilla_client::internal::kafka_transactions::TransactionProducer;
use flotilla_client::{Client, ClientError};

use super::{Call, Handled};
use crate::codec::apis::{Api, VersionedField};
use crate::codec::errors::KafkaError;
use crate::codec::reader::{Read, ReadError, Reader};
use crate::codec::writer::Writer;

/// The first version of AddPartitionsToTxn, AddOffsetsToTxn and EndTxn with `PRODUCER_FENCED`.
const FENCED_SINCE: i16 = 2;

pub(super) async fn handle(
    call: &Call,
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    match call.facts.api {
        Api::AddPartitionsToTxn => enlist::partitions(call, client, request, response).await,
        Api::AddOffsetsToTxn => enlist::group(call, client, request, response).await,
        Api::TxnOffsetCommit => offsets::commit(call, client, request, response).await,
        Api::EndTxn => end::handle(call, client, request, response).await,
        Api::DescribeTransactions => describe::each(client, request, response).await,
        Api::ListTransactions => describe::list(call, client, request, response).await,
        Api::DescribeProducers => producers::describe(call, client, request, response).await,
        Api::WriteTxnMarkers => producers::abort(call, client, request, response).await,
        _ => Err(ReadError::Malformed.into()),
    }
}

/// A transactional id as the coordinator stores it. The empty one stays empty, and is refused there.
pub(super) fn to_stored(id: &str) -> String {
    match id {
        "" => String::new(),
        id => stored_id(id),
    }
}

fn read_id(request: &mut Reader) -> Read<String> {
    Ok(to_stored(&request.string()?))
}

/// A negative id or epoch becomes greater than every valid one.
fn read_producer(request: &mut Reader) -> Read<TransactionProducer> {
    Ok(TransactionProducer {
        id: request.i64()? as u64,
        epoch: u32::from(request.i16()? as u16),
    })
}

/// Writes an id and an epoch, or that there are none.
pub(super) fn write_producer(response: &mut Writer, producer: Option<TransactionProducer>) {
    response.i64(producer.map_or(-1, |producer| producer.id as i64));
    response.i16(producer.map_or(-1, |producer| producer.epoch as i16));
}

/// The error for a refusal of the coordinator. `fenced` says whether the client knows `PRODUCER_FENCED`.
pub(super) const fn refusal_error(refusal: i32, fenced: VersionedField) -> KafkaError {
    match KafkaError(refusal as i16) {
        KafkaError::PRODUCER_FENCED if !fenced.is_present() => KafkaError::INVALID_PRODUCER_EPOCH,
        error => error,
    }
}

/// These responses have no place for a message, so the cause of a permanent error is logged.
pub(super) fn call_error(error: ClientError) -> KafkaError {
    if !error.code().is_retryable() {
        tracing::warn!(%error, "refused a request of a Kafka client about a transaction");
    }
    KafkaError::of_transaction(&error)
}
