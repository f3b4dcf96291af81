//! A transactional producer that sends raw requests, and a reader for its records.

use std::time::Duration;

use bytes::{Buf, Bytes};
use flotilla_batch::RecordBatch;
use flotilla_harness::condition::until;
use kafka_protocol::messages as wire;
use kafka_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};

use crate::kafka::protocol::{Connection, batch, fetch, produce, text, topic_name};

pub(super) const TIMEOUT: Duration = Duration::from_secs(30);
/// Attributes of a batch.
pub(super) const TRANSACTIONAL: u8 = 0x10;
pub(super) const CONTROL: u8 = 0x20;
/// Isolation levels.
pub(super) const UNCOMMITTED: i8 = 0;
pub(super) const COMMITTED: i8 = 1;
/// `COORDINATOR_NOT_AVAILABLE` and `CONCURRENT_TRANSACTIONS`.
const RETRIABLE: [i16; 2] = [15, 51];
/// With EndTxn 5, this is version 2 of the protocol for transactions.
pub(super) const NEWEST: i16 = 5;

/// Its transactional id, its topic and its group have the same name. It sends the newest version of each request up to `version`.
pub(super) struct Producer {
    pub(super) connection: Connection,
    pub(super) name: String,
    pub(super) version: i16,
    pub(super) id: wire::ProducerId,
    pub(super) epoch: i16,
    /// For the first two partitions.
    sequences: [i32; 2],
}

impl Producer {
    pub(super) fn new(connection: Connection, name: &str, version: i16) -> Self {
        Self {
            connection,
            name: name.to_owned(),
            version,
            id: wire::ProducerId(-1),
            epoch: -1,
            sequences: [0; 2],
        }
    }

    pub(super) async fn start(address: &str, name: &str, version: i16) -> Self {
        let mut producer = Self::new(Connection::open(address).await, name, version);
        assert_eq!(producer.init(60_000).await, 0);
        producer
    }

    /// Here and below, the result is the error code.
    pub(super) async fn init(&mut self, timeout_ms: i32) -> i16 {
        let mut request = wire::InitProducerIdRequest::default()
            .with_transactional_id(Some(text(&self.name).into()))
            .with_transaction_timeout_ms(timeout_ms);
        if self.version >= 3 {
            (request.producer_id, request.producer_epoch) = (self.id, self.epoch);
        }
        let response = until("the coordinator responds", TIMEOUT, async || {
            let response = self.connection.ask(self.version, &request).await;
            (!RETRIABLE.contains(&response.error_code)).then_some(response)
        })
        .await;
        if response.error_code == 0 {
            self.take_over(response.producer_id, response.producer_epoch);
        }
        response.error_code
    }

    pub(super) async fn add_partitions(&mut self, topic: &str, partitions: Vec<i32>) -> Vec<i16> {
        let topic = AddPartitionsToTxnTopic::default()
            .with_name(topic_name(topic))
            .with_partitions(partitions);
        let request = wire::AddPartitionsToTxnRequest::default()
            .with_v3_and_below_transactional_id(text(&self.name).into())
            .with_v3_and_below_producer_id(self.id)
            .with_v3_and_below_producer_epoch(self.epoch)
            .with_v3_and_below_topics(vec![topic]);
        let response = self.connection.ask(self.version.min(3), &request).await;
        let results = &response.results_by_topic_v3_and_below[0].results_by_partition;
        results.iter().map(|one| one.partition_error_code).collect()
    }

    pub(super) async fn add_group(&mut self, group: &str) -> i16 {
        let request = wire::AddOffsetsToTxnRequest::default()
            .with_transactional_id(text(&self.name).into())
            .with_producer_id(self.id)
            .with_producer_epoch(self.epoch)
            .with_group_id(text(group).into());
        let response = self.connection.ask(self.version.min(4), &request).await;
        response.error_code
    }

    /// Adds the partition if the protocol needs that, and writes one record.
    pub(super) async fn send(&mut self, partition: usize, value: &str) -> i16 {
        if self.version < NEWEST {
            let topic = self.name.clone();
            let error = self.add_partitions(&topic, vec![partition as i32]).await[0];
            if error != 0 {
                return error;
            }
        }
        self.write(partition, value, TRANSACTIONAL).await
    }

    pub(super) async fn write(&mut self, partition: usize, value: &str, attributes: u8) -> i16 {
        let id = self.name.clone();
        self.write_as(&id, partition, value, attributes).await
    }

    /// Like `write`, but the request names the transactional id `id`.
    pub(super) async fn write_as(
        &mut self,
        id: &str,
        partition: usize,
        value: &str,
        attributes: u8,
    ) -> i16 {
        let mut bytes = batch(value).to_vec();
        bytes[22] |= attributes;
        bytes[43..51].copy_from_slice(&self.id.0.to_be_bytes());
        bytes[51..53].copy_from_slice(&self.epoch.to_be_bytes());
        bytes[53..57].copy_from_slice(&self.sequences[partition].to_be_bytes());
        let checksum = crc32c::crc32c(&bytes[21..]);
        bytes[17..21].copy_from_slice(&checksum.to_be_bytes());
        let version = if self.version < NEWEST { 9 } else { 12 };
        let mut request = produce(&MetadataResponseTopic::default(), version, bytes.into())
            .with_transactional_id(Some(text(id).into()));
        request.topic_data[0].name = topic_name(&self.name);
        request.topic_data[0].partition_data[0].index = partition as i32;
        let response = self.connection.ask(version, &request).await;
        let error = response.responses[0].partition_responses[0].error_code;
        self.sequences[partition] += i32::from(error == 0);
        error
    }

    /// Adds the group if the protocol needs that, and commits an offset of the first partition.
    pub(super) async fn send_offset(&mut self, offset: i64) -> i16 {
        if self.version < NEWEST {
            let group = self.name.clone();
            assert_eq!(self.add_group(&group).await, 0);
        }
        self.write_offset(&self.offset_request(offset)).await
    }

    pub(super) fn offset_request(&self, offset: i64) -> wire::TxnOffsetCommitRequest {
        let partition = TxnOffsetCommitRequestPartition::default().with_committed_offset(offset);
        let topic = TxnOffsetCommitRequestTopic::default()
            .with_name(topic_name(&self.name))
            .with_partitions(vec![partition]);
        wire::TxnOffsetCommitRequest::default()
            .with_transactional_id(text(&self.name).into())
            .with_group_id(text(&self.name).into())
            .with_producer_id(self.id)
            .with_producer_epoch(self.epoch)
            .with_topics(vec![topic])
    }

    pub(super) async fn write_offset(&mut self, request: &wire::TxnOffsetCommitRequest) -> i16 {
        let response = self.connection.ask(self.version, request).await;
        response.topics[0].partitions[0].error_code
    }

    pub(super) fn commit_request(&self) -> wire::EndTxnRequest {
        wire::EndTxnRequest::default()
            .with_transactional_id(text(&self.name).into())
            .with_producer_id(self.id)
            .with_producer_epoch(self.epoch)
            .with_committed(true)
    }

    pub(super) async fn commit(&mut self) -> i16 {
        self.end(&self.commit_request()).await
    }

    pub(super) async fn abort(&mut self) -> i16 {
        self.end(&self.commit_request().with_committed(false)).await
    }

    pub(super) async fn end(&mut self, request: &wire::EndTxnRequest) -> i16 {
        let response = until("the coordinator responds", TIMEOUT, async || {
            let response = self.connection.ask(self.version, request).await;
            (!RETRIABLE.contains(&response.error_code)).then_some(response)
        })
        .await;
        if response.error_code == 0 && self.version == NEWEST {
            self.take_over(response.producer_id, response.producer_epoch);
        }
        response.error_code
    }

    fn take_over(&mut self, id: wire::ProducerId, epoch: i16) {
        (self.id, self.epoch, self.sequences) = (id, epoch, [0; 2]);
    }

    /// The end of a partition for a reader with this isolation level.
    pub(super) async fn end_offset(&mut self, partition: i32, isolation: i8) -> i64 {
        let latest = ListOffsetsPartition::default()
            .with_partition_index(partition)
            .with_timestamp(-1);
        let topic = ListOffsetsTopic::default()
            .with_name(topic_name(&self.name))
            .with_partitions(vec![latest]);
        let request = wire::ListOffsetsRequest::default()
            .with_isolation_level(isolation)
            .with_topics(vec![topic]);
        let listed = self.connection.ask(7, &request).await;
        let found = &listed.topics[0].partitions[0];
        assert_eq!(found.error_code, 0);
        found.offset
    }

    /// The values up to the end of a partition. Like Kafka's consumers, it advances only by the batches that it gets.
    pub(super) async fn read(&mut self, partition: i32, isolation: i8) -> Vec<String> {
        let end = self.end_offset(partition, isolation).await;
        let (mut values, mut next) = (Vec::new(), 0);
        while next < end {
            let mut request =
                fetch(&MetadataResponseTopic::default(), 12, next).with_isolation_level(isolation);
            request.topics[0].topic = topic_name(&self.name);
            request.topics[0].partitions[0].partition = partition;
            let mut fetched = self.connection.ask(12, &request).await;
            let found = fetched.responses.remove(0).partitions.remove(0);
            assert_eq!(found.error_code, 0);
            assert!(found.aborted_transactions.unwrap_or_default().is_empty());
            let mut batches = found.records.unwrap_or_default();
            assert!(!batches.is_empty(), "the reader is stuck at {next}");
            while !batches.is_empty() {
                next = take_batch(&mut batches, &mut values);
            }
        }
        assert_eq!(next, end, "the reader has passed the end");
        values
    }
}

/// Returns the offset after the first batch, which can be a control batch.
fn take_batch(batches: &mut Bytes, values: &mut Vec<String>) -> i64 {
    let length = 12 + (&batches[8..]).get_u32() as usize;
    let bytes = batches.split_to(length);
    let last = (&bytes[..]).get_i64() + i64::from((&bytes[23..]).get_i32());
    let record_count = (&bytes[57..]).get_i32();
    assert!(record_count > 0, "kafkajs advances only by records");
    if bytes[22] & CONTROL == 0 {
        for record in RecordBatch::parse(bytes).unwrap().records().unwrap() {
            values.push(String::from_utf8(record.value.unwrap().to_vec()).unwrap());
        }
    }
    last + 1
}
