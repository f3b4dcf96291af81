//! A producer for version 2 of Kafka's protocol for transactions, which librdkafka does not have. It sends all requests to
//! one node, and to another one after a failure.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use bytes::{Bytes, BytesMut};
use flotilla_batch::{BatchBuilder, BatchProducer, Compression};
use flotilla_client::PartitionIndex;
use flotilla_types::{ProducerEpoch, ProducerId, Sequence, Timestamp};
use kafka_protocol::messages as wire;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, Request, StrBytes};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use super::{RETRY_DELAY, TRANSACTION_TIMEOUT, Writes};

/// From these versions on, requests add their own participants, and every transaction has its own epoch.
const PRODUCE_VERSION: i16 = 12;
const VERSION: i16 = 5;
const ATTEMPTS: u32 = 6;
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(2);
/// The error codes for leaders and coordinators that are not available, timeouts, and `CONCURRENT_TRANSACTIONS`.
const RETRIABLE: [i16; 8] = [5, 6, 7, 14, 15, 16, 19, 51];

pub(super) struct KafkaProducer {
    addresses: Vec<String>,
    connection: Option<TcpStream>,
    topic: wire::TopicName,
    /// Also the name of the group.
    name: StrBytes,
    id: wire::ProducerId,
    epoch: i16,
}

impl KafkaProducer {
    pub(super) async fn start(
        addresses: Vec<String>,
        topic: &str,
        id: &str,
    ) -> anyhow::Result<Self> {
        let mut producer = Self {
            addresses,
            connection: None,
            topic: wire::TopicName(StrBytes::from_string(topic.to_owned())),
            name: StrBytes::from_string(id.to_owned()),
            id: wire::ProducerId(-1),
            epoch: -1,
        };
        let request = wire::InitProducerIdRequest::default()
            .with_transactional_id(Some(producer.name.clone().into()))
            .with_transaction_timeout_ms(i32::try_from(TRANSACTION_TIMEOUT.as_millis())?);
        let response = producer
            .ask(VERSION, &request, |found| Some(found.error_code))
            .await?;
        (producer.id, producer.epoch) = (response.producer_id, response.producer_epoch);
        Ok(producer)
    }

    pub(super) async fn write(&mut self, writes: Writes) -> anyhow::Result<()> {
        let mut partitions = BTreeMap::<PartitionIndex, Vec<Vec<u8>>>::new();
        for (index, value) in writes.records {
            partitions.entry(index).or_default().push(value);
        }
        for (index, values) in partitions {
            let request = self.produce_request(index, &values)?;
            self.ask(PRODUCE_VERSION, &request, |found| {
                Some(
                    found
                        .responses
                        .first()?
                        .partition_responses
                        .first()?
                        .error_code,
                )
            })
            .await?;
        }
        let partition = TxnOffsetCommitRequestPartition::default()
            .with_committed_offset(i64::try_from(writes.offset)?);
        let topic = TxnOffsetCommitRequestTopic::default()
            .with_name(self.topic.clone())
            .with_partitions(vec![partition]);
        let request = wire::TxnOffsetCommitRequest::default()
            .with_transactional_id(self.name.clone().into())
            .with_group_id(self.name.clone().into())
            .with_producer_id(self.id)
            .with_producer_epoch(self.epoch)
            .with_topics(vec![topic]);
        self.ask(VERSION, &request, |found| {
            Some(found.topics.first()?.partitions.first()?.error_code)
        })
        .await?;
        Ok(())
    }

    pub(super) async fn end(&mut self, commits: bool) -> anyhow::Result<()> {
        let request = wire::EndTxnRequest::default()
            .with_transactional_id(self.name.clone().into())
            .with_producer_id(self.id)
            .with_producer_epoch(self.epoch)
            .with_committed(commits);
        let response = self
            .ask(VERSION, &request, |found| Some(found.error_code))
            .await?;
        (self.id, self.epoch) = (response.producer_id, response.producer_epoch);
        Ok(())
    }

    /// A partition gets one batch in each epoch, so its sequence is 0.
    fn produce_request(
        &self,
        index: PartitionIndex,
        values: &[Vec<u8>],
    ) -> anyhow::Result<wire::ProduceRequest> {
        let mut builder = BatchBuilder::new(Compression::None);
        for value in values {
            builder.push(Timestamp::from_millis(0), None, Some(value.as_slice()), &[])?;
        }
        let batch = builder.build_transactional(BatchProducer {
            id: ProducerId::new(self.id.0.try_into()?),
            epoch: ProducerEpoch::new(self.epoch.try_into()?),
            base_sequence: Sequence::new(0),
        })?;
        let partition = PartitionProduceData::default()
            .with_index(i32::try_from(index.get())?)
            .with_records(Some(batch.into_bytes()));
        let topic = TopicProduceData::default()
            .with_name(self.topic.clone())
            .with_partition_data(vec![partition]);
        Ok(wire::ProduceRequest::default()
            .with_transactional_id(Some(self.name.clone().into()))
            .with_acks(-1)
            .with_timeout_ms(i32::try_from(ATTEMPT_TIMEOUT.as_millis())?)
            .with_topic_data(vec![topic]))
    }

    /// Repeats a request until it succeeds or is refused. `code_of` finds the error code in a response.
    async fn ask<Q: Request>(
        &mut self,
        version: i16,
        request: &Q,
        code_of: fn(&Q::Response) -> Option<i16>,
    ) -> anyhow::Result<Q::Response> {
        let frame = framed(version, request)?;
        for _ in 0..ATTEMPTS {
            if let Ok(Ok(mut bytes)) = timeout(ATTEMPT_TIMEOUT, self.exchange(&frame)).await {
                wire::ResponseHeader::decode(&mut bytes, Q::Response::header_version(version))?;
                let response = Q::Response::decode(&mut bytes, version)?;
                let code = code_of(&response).context("a response lacks its partition")?;
                if code == 0 {
                    return Ok(response);
                }
                ensure!(
                    RETRIABLE.contains(&code),
                    "request {} has the error {code}",
                    Q::KEY
                );
            }
            self.connection = None;
            sleep(RETRY_DELAY).await;
        }
        bail!("request {} has not succeeded in time", Q::KEY)
    }

    async fn exchange(&mut self, frame: &[u8]) -> anyhow::Result<Bytes> {
        let mut stream = match self.connection.take() {
            Some(stream) => stream,
            None => {
                let address = self.addresses.pop().context("no node has an address")?;
                self.addresses.insert(0, address.clone());
                let stream = TcpStream::connect(address).await?;
                stream.set_nodelay(true)?;
                stream
            }
        };
        stream.write_all(frame).await?;
        let mut response = vec![0; stream.read_u32().await? as usize];
        stream.read_exact(&mut response).await?;
        self.connection = Some(stream);
        Ok(response.into())
    }
}

/// The request with its length and its header.
fn framed<Q: Request>(version: i16, request: &Q) -> anyhow::Result<Vec<u8>> {
    let header = wire::RequestHeader::default()
        .with_request_api_key(Q::KEY)
        .with_request_api_version(version)
        .with_client_id(Some(StrBytes::from_static_str("chaos")));
    let mut bytes = BytesMut::new();
    header.encode(&mut bytes, Q::header_version(version))?;
    request.encode(&mut bytes, version)?;
    let mut frame = u32::try_from(bytes.len())?.to_be_bytes().to_vec();
    frame.extend_from_slice(&bytes);
    Ok(frame)
}
