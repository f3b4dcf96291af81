//! Produce: one record batch for each partition, stored as it is.

use std::time::Duration;

use bytes::Bytes;
use flotilla_batch::BatchFormat;
use flotilla_client::{
    ApiError, ClientError, ErrorCode, ErrorReason, Offset, PartitionIndex, Timestamp, TopicName,
};
use flotilla_ingress::told_errors;
use flotilla_local::{
    AclTarget, Append, AppendOrder, AppendReceipt, AppendReply, AppendTransaction, Appender,
    PendingAppend,
};
use flotilla_types::kafka_acl::{AclOperation, AclPurpose};
use tokio::time::Instant;

use super::acl_checks;
use super::response_error::ResponseError;
use super::topic_key::{Partitions, TopicKey};
use super::transactions::to_stored;
use super::{Call, FatalRequestError, Outcome};
use crate::codec::errors::KafkaError;
use crate::codec::reader::Reader;
use crate::codec::writer::Writer;
use crate::session::produce_order::Turn;
use crate::session::throttle::produce_debt;

/// The first version with topic ids.
const TOPIC_ID_SINCE: i16 = 13;
/// The first version whose clients know `TRANSACTION_ABORTABLE`.
const ABORTABLE_SINCE: i16 = 11;
/// From this version on, a batch adds its partition to the transaction.
const JOINS_TRANSACTION_SINCE: i16 = 12;
/// Without credentials, each of this many topics and partitions gets an error. With more, the connection is closed.
const UNAUTHENTICATED_ITEMS_MAX: usize = 64;
/// The least timeout with `acks` 0 or 1.
const LEADER_ACK_TIMEOUT: Duration = Duration::from_secs(30);
/// Instead of an offset or a time.
const ABSENT: i64 = -1;
const BEHIND_FAILED_BATCH: &str = "the batch was not stored, because an earlier batch for its partition has failed: \
                                   send the batches again, in order";

/// A request whose batches are in flight.
pub(super) struct Sent {
    pub(super) acks: i16,
    is_transactional: bool,
    topics: Partitions<SentBatch>,
}

/// The partition of a batch, and the batch in flight or the reason why it was refused.
type SentBatch = (i32, Turn, Result<PendingAppend, ResponseError>);

/// A batch that is refused before it reaches the broker.
fn unsupported(error: KafkaError, message: &str) -> ResponseError {
    tracing::warn!(error = message, "refused a record batch of a Kafka client");
    ResponseError::new(error, message)
}

fn refused(error: ClientError) -> ResponseError {
    if error.exceeded_quota().is_none() {
        told_errors::count(error.code());
    }
    if !error.code().is_retryable() || error.code() == ErrorCode::ChecksumMismatch {
        tracing::warn!(%error, "refused a record batch of a Kafka client");
    }
    if error.reason() == Some(ErrorReason::InvalidTransactionState) {
        return ResponseError::new(KafkaError::INVALID_TXN_STATE, error.to_string());
    }
    let is_elsewhere = matches!(
        error.reason(),
        Some(ErrorReason::ClusterRetired | ErrorReason::ClusterStandby)
    );
    let mut error = ResponseError::from(error);
    if is_elsewhere || error.code == KafkaError::LEADER_NOT_AVAILABLE {
        // Kafka's producers try again after this error.
        error.code = KafkaError::NOT_LEADER_OR_FOLLOWER;
    }
    error
}

/// Like `refused`, with the codes that Kafka has for transactional producers in this version.
fn refused_in_transaction(error: ClientError, version: i16) -> ResponseError {
    let code = match (error.reason(), error.code()) {
        (Some(ErrorReason::TransactionDenied | ErrorReason::TransactionsUnsupported), _) => {
            Some(KafkaError::TRANSACTIONAL_ID_AUTHORIZATION_FAILED)
        }
        (Some(ErrorReason::UnknownTransactionalId), _) => {
            Some(KafkaError::INVALID_PRODUCER_ID_MAPPING)
        }
        (Some(ErrorReason::NotInTransaction), _) if version >= ABORTABLE_SINCE => {
            Some(KafkaError::TRANSACTION_ABORTABLE)
        }
        (Some(ErrorReason::NotInTransaction), _) => Some(KafkaError::INVALID_TXN_STATE),
        (Some(ErrorReason::ConcurrentTransactions), _) if version >= JOINS_TRANSACTION_SINCE => {
            Some(KafkaError::CONCURRENT_TRANSACTIONS)
        }
        // All clients retry after this error, and know that the batch was not stored.
        (_, ErrorCode::Overloaded) if error.exceeded_quota().is_none() => {
            Some(KafkaError::NOT_ENOUGH_REPLICAS)
        }
        (_, ErrorCode::CoordinatorFull) => Some(KafkaError::POLICY_VIOLATION),
        _ => None,
    };
    let error = refused(error);
    ResponseError::new(code.unwrap_or(error.code), error.message)
}

pub(super) async fn send(
    call: &Call,
    appender: &mut dyn Appender,
    request: &mut Reader,
) -> Result<Sent, FatalRequestError> {
    let transaction = request.nullable_string()?.map(|id| AppendTransaction {
        id: to_stored(&id).into(),
        joins: call.version >= JOINS_TRANSACTION_SINCE,
    });
    let acks = request.i16()?;
    let timeout_ms = request.i32()?;
    let topics = TopicKey::read_all(request, call.field_since(TOPIC_ID_SINCE), |request| {
        let partition = (request.i32()?, request.nullable_bytes()?);
        request.end()?;
        Ok(partition)
    })?
    .unwrap_or_default();
    let timeout = timeout_of(acks, timeout_ms);
    let items: usize = topics.iter().map(|(_, batches)| 1 + batches.len()).sum();
    if items > UNAUTHENTICATED_ITEMS_MAX && !call.session.has_entered() {
        call.client().await?;
    }
    let batches = topics.iter().flat_map(|(_, batches)| batches);
    let batches = batches.filter_map(|(_, batch)| batch.as_ref());
    let bytes = batches.clone().map(Bytes::len).sum();
    // Other producers send refused batches again in any order.
    let is_idempotent =
        |batch: &Bytes| BatchFormat::peek(batch).is_some_and(BatchFormat::has_producer);
    let can_retry = acks != 0 && batches.clone().all(is_idempotent);
    call.session.throttle.on_produce(acks);
    let over_quota = await_turn(call, bytes, can_retry.then_some(timeout)).await?;
    let refusal = match &transaction {
        Some(transaction) if batches.clone().any(is_transactional) => acl_checks::require(
            call,
            AclOperation::Write,
            AclTarget::TransactionalId(&transaction.id),
        )
        .err()
        .or(over_quota),
        _ => over_quota,
    };
    let request_error = match acks {
        -1..=1 => refusal
            .as_ref()
            .map(|error| (error.code, error.message.as_str())),
        _ => Some((
            KafkaError::INVALID_REQUIRED_ACKS,
            "acks must be 0, 1 or all",
        )),
    };
    let transaction = transaction.as_ref();
    let topics = append_all(call, appender, topics, timeout, transaction, request_error).await;
    Ok(Sent {
        acks,
        is_transactional: transaction.is_some(),
        topics,
    })
}

fn is_transactional(batch: &Bytes) -> bool {
    BatchFormat::peek(batch).is_some_and(BatchFormat::is_transactional)
}

/// In Kafka, the timeout is the time to wait for followers, so clients that do not ask for that may send any value.
fn timeout_of(acks: i16, timeout_ms: i32) -> Duration {
    let timeout = Duration::from_millis(timeout_ms.max(1) as u64);
    match acks {
        0 | 1 => timeout.max(LEADER_ACK_TIMEOUT),
        _ => timeout,
    }
}

/// Passes all batches that are not refused here to the broker, in one call.
async fn append_all(
    call: &Call,
    appender: &mut dyn Appender,
    topics: Partitions<(i32, Option<Bytes>)>,
    timeout: Duration,
    transaction: Option<&AppendTransaction>,
    request_error: Option<(KafkaError, &str)>,
) -> Partitions<SentBatch> {
    let caller = call.session.caller().await;
    let caller = caller.map_err(|error| refused(error).code);
    let client = caller
        .as_ref()
        .map(|caller| call.session.client_of(caller, AclPurpose::Plain));
    let mut appends = Vec::new();
    let mut sent = Vec::with_capacity(topics.len());
    for (topic, batches) in topics {
        let name = match &client {
            Ok(client) => topic.name(call, client, KafkaError::of).await,
            Err(error) => Err(**error),
        };
        let (mut order, now) = (call.session.produce_order.lock(), Instant::now());
        let mut partitions = Vec::with_capacity(batches.len());
        for (index, batch) in batches {
            let batch = batch.unwrap_or_default();
            let mut turn = order.on_batch((&topic, index), &batch, now);
            let prepared = match (&request_error, &name, turn.order) {
                (Some((error, message)), _, _) => Err(ResponseError::new(*error, *message)),
                (None, Err(error), _) => Err(ResponseError::new(*error, "there is no such topic")),
                (None, Ok(_), Err(error)) => Err(ResponseError::new(error, BEHIND_FAILED_BATCH)),
                (None, Ok(name), Ok(order)) => {
                    prepare(name, index, batch, timeout, order, transaction)
                }
            };
            let outcome = prepared.map(|(append, pending)| {
                appends.push(append);
                pending
            });
            order.on_started(&mut turn, outcome.as_ref().err().map(|error| error.code));
            partitions.push((index, turn, outcome));
        }
        sent.push((topic, partitions));
    }
    if let Ok(caller) = &caller
        && !appends.is_empty()
    {
        appender.append(&caller.principal, appends).await;
    }
    sent
}

/// Returns the error for all batches if the request would wait too long. Fails if the connection is beyond a quota.
async fn await_turn(
    call: &Call,
    bytes: usize,
    timeout: Option<Duration>,
) -> Result<Option<ResponseError>, ClientError> {
    if call.session.caller().await.is_err() {
        // Each partition gets this error.
        return Ok(None);
    }
    let allowance = call.session.allowance()?;
    let admitted = call
        .session
        .throttle
        .admit_produce(&allowance, bytes, timeout);
    Ok(admitted.await.err().map(refused))
}

fn prepare(
    topic: &TopicName,
    index: i32,
    batch: Bytes,
    timeout: Duration,
    order: AppendOrder,
    transaction: Option<&AppendTransaction>,
) -> Result<(Append, PendingAppend), ResponseError> {
    let format = BatchFormat::peek(&batch)
        .ok_or_else(|| unsupported(KafkaError::INVALID_RECORD, "the record batch is incomplete"))?;
    if !format.has_supported_magic() {
        let message =
            "record batches of Kafka 0.11 and later are supported, which is message format 2";
        return Err(unsupported(
            KafkaError::UNSUPPORTED_FOR_MESSAGE_FORMAT,
            message,
        ));
    }
    if format.is_transactional() && transaction.is_none() {
        let message = "the batch is transactional, but the request has no transactional id";
        return Err(unsupported(
            KafkaError::TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
            message,
        ));
    }
    let index = u32::try_from(index).map_err(|_| {
        ResponseError::new(KafkaError::UNKNOWN_TOPIC_OR_PARTITION, "unknown partition")
    })?;
    let (reply, pending) = AppendReply::channel();
    let append = Append {
        topic: topic.clone(),
        partition: PartitionIndex::new(index),
        batch,
        timeout,
        order,
        transaction: transaction.filter(|_| format.is_transactional()).cloned(),
        reply,
    };
    Ok((append, pending))
}

fn log_start_of(receipt: &Result<AppendReceipt, ApiError>) -> Option<Offset> {
    match receipt {
        Ok(receipt) => receipt.log_start,
        Err(error) => error.offsets().map(|offsets| offsets.log_start),
    }
}

/// The position and the reason of each record for which the batch was refused.
fn refused_records_of(receipt: &Result<AppendReceipt, ApiError>) -> Vec<(u32, String)> {
    let Err(error) = receipt else {
        return Vec::new();
    };
    let records = error.refused_records().iter();
    records
        .map(|one| (one.position, one.message.clone()))
        .collect()
}

fn write_refused_record(response: &mut Writer, refused: (u32, String)) {
    let (position, message) = refused;
    response.i32(position as i32);
    response.error_message(Some(&message));
    response.end();
}

impl Sent {
    /// Waits until everything is stored or refused.
    pub(super) async fn outcome(self, call: &Call) -> Outcome {
        let mut response = call.start_response();
        let mut topics = Vec::with_capacity(self.topics.len());
        let mut turns = Vec::new();
        let is_transactional = self.is_transactional;
        let refusal = |error: ApiError| match is_transactional {
            true => refused_in_transaction(error.into(), call.version),
            false => refused(error.into()),
        };
        for (topic, batches) in self.topics {
            let mut partitions = Vec::with_capacity(batches.len());
            for (index, turn, sent) in batches {
                let (details, stored) = match sent {
                    Ok(sent) => {
                        let receipt = sent.wait().await;
                        let details = (log_start_of(&receipt), refused_records_of(&receipt));
                        (details, receipt.map_err(refusal))
                    }
                    Err(refused) => ((None, Vec::new()), Err(refused)),
                };
                turns.push((turn, stored.as_ref().err().map(|error| error.code)));
                partitions.push((index, stored, details));
            }
            topics.push((topic, partitions));
        }
        if turns.iter().any(|(_, error)| error.is_some()) {
            call.session.turn_away(&call.client_id);
        }
        for (turn, error) in turns {
            let mut order = call.session.produce_order.lock();
            order.on_response(&turn, error, Instant::now());
        }
        if self.acks == 0 {
            // As with Kafka, a closed connection is the only sign of an error. The client then asks for the leaders again.
            let mut outcomes = topics.iter().flat_map(|(_, partitions)| partitions);
            return if outcomes.all(|(_, stored, _)| stored.is_ok()) {
                Outcome::Nothing
            } else {
                Outcome::Close
            };
        }
        TopicKey::write_all(
            &mut response,
            topics,
            |response, (index, stored, (log_start, records))| {
                response.i32(index);
                let refused = stored.as_ref().err();
                response.i16(refused.map_or(KafkaError::NONE, |refused| refused.code).0);
                let stored = stored.as_ref().ok();
                response.i64(stored.map_or(ABSENT, |stored| stored.base_offset.get() as i64));
                let append_time = stored.and_then(|stored| stored.append_time);
                response.i64(append_time.map_or(ABSENT, Timestamp::as_millis));
                if call.version >= 5 {
                    response.i64(log_start.map_or(ABSENT, |offset| offset.get() as i64));
                }
                if call.version >= 8 {
                    response.array(records, write_refused_record);
                    response.error_message(refused.map(|refused| refused.message.as_str()));
                }
                response.end();
            },
        );
        if let Ok(allowance) = call.session.allowance() {
            response.throttle_for(produce_debt(&allowance));
        }
        response.throttle_time();
        response.end();
        Outcome::Response(response.finish())
    }
}
