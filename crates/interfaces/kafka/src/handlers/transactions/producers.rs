//! DescribeProducers, and WriteTxnMarkers as `kafka-transactions abort` sends it.
//!
//! Kafka writes such a marker to one partition, even if the coordinator commits the others. Here, the request only
//! identifies a transaction. Its coordinator then aborts it in all participants, and fences its producer.

use flotilla_client::internal::kafka_transactions::{
    AbortTransactionRequest, KafkaTransactions, ListTransactionsRequest, PartitionProducer,
    TransactionProducer,
};
use flotilla_client::{Client, TopicName};
use flotilla_local::AclTarget;
use flotilla_types::kafka_acl::AclOperation;

use super::{call_error, read_producer};
use crate::codec::apis::NEVER;
use crate::codec::errors::KafkaError;
use crate::codec::reader::{Read, Reader};
use crate::codec::writer::Writer;
use crate::handlers::acl_checks;
use crate::handlers::concurrent::{self, LARGE_PARTS_MAX};
use crate::handlers::repeats::merged_distinct;
use crate::handlers::topic_key::{Partitions, TopicKey};
use crate::handlers::{Call, Handled};

/// Coordinators have no epoch that a client could use.
const NO_COORDINATOR_EPOCH: i32 = -1;

struct Marker {
    producer: TransactionProducer,
    commits: bool,
    topics: Partitions<u32>,
}

pub(super) async fn describe(
    call: &Call,
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    let topics = TopicKey::read_all(request, call.field_since(NEVER), Reader::u32)?;
    let mut described = Vec::new();
    for (key, indexes) in merged_distinct(topics.unwrap_or_default()) {
        let topic = find_topic(call, client, &key).await;
        let topic = &topic;
        let producers = concurrent::each(&indexes, LARGE_PARTS_MAX, |&index| {
            Box::pin(async move {
                let producers = match topic {
                    Ok((name, count)) if (index as usize) < *count => {
                        producers_of(client, name, index).await
                    }
                    Ok(_) => Err(KafkaError::UNKNOWN_TOPIC_OR_PARTITION),
                    Err(error) => Err(*error),
                };
                (index, producers)
            })
        });
        described.push((key, producers.await));
    }
    response.throttle_time();
    TopicKey::write_all(response, described, |response, (index, producers)| {
        let error = producers.as_ref().err().copied();
        response.i32(index as i32);
        response.i16(error.unwrap_or(KafkaError::NONE).0);
        response.error_message(None);
        response.array(producers.unwrap_or_default(), write_state);
        response.end();
    });
    response.end();
    Ok(())
}

pub(super) async fn abort(
    call: &Call,
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    let markers = request.structures(|request| read_marker(call, request))?;
    let is_refused = |operation| acl_checks::require(call, operation, AclTarget::Cluster).is_err();
    let error = match &markers[..] {
        _ if is_refused(AclOperation::Alter) && is_refused(AclOperation::ClusterAction) => {
            Some(KafkaError::CLUSTER_AUTHORIZATION_FAILED)
        }
        [marker] if !marker.commits => abort_marked(call, client, marker).await.err(),
        _ => Some(KafkaError::INVALID_REQUEST),
    };
    response.array(markers, |response, marker| {
        response.i64(marker.producer.id as i64);
        TopicKey::write_all(response, marker.topics, |response, index| {
            response.i32(index as i32);
            response.i16(error.unwrap_or(KafkaError::NONE).0);
            response.end();
        });
        response.end();
    });
    response.end();
    Ok(())
}

/// The name of a topic and the number of its partitions, so that no call is made for those that do not exist.
async fn find_topic(
    call: &Call,
    client: &Client,
    key: &TopicKey,
) -> Result<(TopicName, usize), KafkaError> {
    let name = key.name(call, client, KafkaError::of_read).await?;
    let described = client.admin().describe_topic(&name).await;
    let described = described.map_err(|error| KafkaError::of_read(&error))?;
    Ok((name, described.partitions.len()))
}

async fn producers_of(
    client: &Client,
    topic: &TopicName,
    index: u32,
) -> Result<Vec<PartitionProducer>, KafkaError> {
    let producers = KafkaTransactions::new(client).producers(topic, index).await;
    producers.map_err(|error| KafkaError::of_read(&error))
}

fn write_state(response: &mut Writer, producer: PartitionProducer) {
    response.i64(producer.producer_id as i64);
    response.i32(producer.producer_epoch as i32);
    response.i32(producer.last_sequence.map_or(-1, |last| last as i32));
    response.i64(producer.last_active_ms);
    response.i32(NO_COORDINATOR_EPOCH);
    let open = producer.open_transaction;
    response.i64(open.map_or(-1, |open| open.first_offset as i64));
    response.end();
}

fn read_marker(call: &Call, request: &mut Reader) -> Read<Marker> {
    let (producer, commits) = (read_producer(request)?, request.bool()?);
    let topics = TopicKey::read_all(request, call.field_since(NEVER), Reader::u32)?;
    let _coordinator_epoch = request.i32()?;
    if call.version >= 2 {
        let _transaction_version = request.i8()?;
    }
    Ok(Marker {
        producer,
        commits,
        topics: topics.unwrap_or_default(),
    })
}

/// Aborts the transaction that the producer has open in the only partition of the marker.
async fn abort_marked(call: &Call, client: &Client, marker: &Marker) -> Result<(), KafkaError> {
    let [(key, indexes)] = &marker.topics[..] else {
        return Err(KafkaError::INVALID_REQUEST);
    };
    let [index] = indexes[..] else {
        return Err(KafkaError::INVALID_REQUEST);
    };
    let topic = key.name(call, client, KafkaError::of_read).await?;
    let producers = producers_of(client, &topic, index).await?;
    let mut producers = producers.into_iter();
    let found = producers.find(|one| one.producer_id == marker.producer.id);
    let open = found.and_then(|found| found.open_transaction);
    let number = open.ok_or(KafkaError::INVALID_TXN_STATE)?.number;

    let (transactions, all) = (
        KafkaTransactions::new(client),
        ListTransactionsRequest::default(),
    );
    let listed = transactions.call(&all).await.map_err(call_error)?;
    let mut visible = listed.transactions.into_iter();
    let summary = visible.find(|one| one.number == Some(number));
    let summary = summary.ok_or(KafkaError::TRANSACTIONAL_ID_AUTHORIZATION_FAILED)?;
    let wanted = AbortTransactionRequest {
        transactional_id: summary.transactional_id,
        producer: Some(marker.producer),
    };
    let aborted = transactions.call(&wanted).await.map_err(call_error)?;
    match KafkaError(aborted.refusal as i16) {
        KafkaError::NONE => Ok(()),
        KafkaError::PRODUCER_FENCED => Err(KafkaError::INVALID_PRODUCER_EPOCH),
        error => Err(error),
    }
}
