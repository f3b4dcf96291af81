//! The gRPC API of one node, without the routing and the retries of the client.

use std::time::Duration;

use bytes::Bytes;
use flotilla_batch::{Record, RecordBatch};
use flotilla_client::{ApiError, NodeId, OffsetSpec, PartitionIndex, TopicName, endpoint};
use flotilla_harness::cluster::Node;
use flotilla_harness::history::{Extent, Reading, RecordId, Seen};
use flotilla_protocol::limits::GRPC_MESSAGE_BYTES_MAX;
use flotilla_protocol::v1;
use flotilla_protocol::v1::consumer_groups_client::ConsumerGroupsClient;
use flotilla_protocol::v1::fetch_client::FetchClient;
use flotilla_protocol::v1::metadata_client::MetadataClient;
use flotilla_protocol::v1::produce_client::ProduceClient;
use flotilla_protocol::v1::produce_request::Payload;
use flotilla_protocol::v1::topic_admin_client::TopicAdminClient;
use tonic::transport::Channel;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) struct RawNode {
    channel: Channel,
}

impl RawNode {
    pub(crate) fn of(node: &Node) -> Self {
        let endpoint = endpoint(&node.client_address(), CONNECT_TIMEOUT).unwrap();
        Self {
            channel: endpoint.connect_lazy(),
        }
    }

    pub(crate) fn channel(&self) -> Channel {
        self.channel.clone()
    }

    pub(crate) fn producer(&self) -> ProduceClient<Channel> {
        ProduceClient::new(self.channel())
    }

    pub(crate) fn groups(&self) -> ConsumerGroupsClient<Channel> {
        ConsumerGroupsClient::new(self.channel())
    }

    pub(crate) fn topics(&self) -> TopicAdminClient<Channel> {
        TopicAdminClient::new(self.channel())
    }

    pub(crate) async fn produce(
        &self,
        request: v1::ProduceRequest,
    ) -> Result<v1::ProduceResponse, ApiError> {
        let response = self.producer().produce(request).await;
        Ok(response.map_err(ApiError::from)?.into_inner())
    }

    /// The leader of each partition of a topic, as this node reports it.
    pub(crate) async fn leaders(&self, topic: &TopicName) -> Vec<Option<NodeId>> {
        let request = v1::GetMetadataRequest {
            topics: vec![topic.to_string()],
            nodes_only: false,
        };
        let mut client = MetadataClient::new(self.channel());
        let response = client.get_metadata(request).await.unwrap();
        let topics = response.into_inner().topics.into_iter();
        let partitions = topics.flat_map(|topic| topic.partitions);
        partitions
            .map(|partition| Some(NodeId::new(partition.leader?.node_id)))
            .collect()
    }

    /// The records from `start` to the high watermark, as this node returns them.
    pub(crate) async fn read(
        &self,
        topic: &TopicName,
        partition: PartitionIndex,
        start: OffsetSpec,
    ) -> Result<Vec<Record>, ApiError> {
        self.fetch(v1::FetchRequest {
            topic: topic.to_string(),
            partition: partition.get(),
            start: Some(start.into()),
            ..v1::FetchRequest::default()
        })
        .await
    }

    /// The records of all responses to one fetch request.
    pub(crate) async fn fetch(&self, request: v1::FetchRequest) -> Result<Vec<Record>, ApiError> {
        let fetcher = FetchClient::new(self.channel());
        let mut fetcher = fetcher.max_decoding_message_size(GRPC_MESSAGE_BYTES_MAX);
        let mut responses = fetcher
            .fetch(request)
            .await
            .map_err(ApiError::from)?
            .into_inner();
        let mut records = Vec::new();
        while let Some(response) = responses.message().await.map_err(ApiError::from)? {
            let mut batches = response.batches.into_bytes();
            while let Some(batch) = RecordBatch::parse_first(&mut batches)? {
                let start = response.start_offset;
                let batch = batch.records()?.into_iter();
                records.extend(batch.filter(|record| record.offset.get() >= start));
            }
        }
        Ok(records)
    }

    /// Reads a whole partition for the history.
    pub(crate) async fn read_whole(
        &self,
        topic: &TopicName,
        partition: PartitionIndex,
    ) -> Result<Reading, ApiError> {
        let records = self.read(topic, partition, OffsetSpec::Earliest).await?;
        let seen = |record: Record| Seen {
            offset: record.offset,
            id: record.value.as_deref().and_then(RecordId::of_value),
            key: record.key,
        };
        Ok(Reading {
            partition,
            extent: Extent::Whole,
            records: records.into_iter().map(seen).collect(),
        })
    }
}

pub(crate) fn batch_request(topic: &TopicName, batch: impl Into<Bytes>) -> v1::ProduceRequest {
    v1::ProduceRequest {
        topic: topic.to_string(),
        partition: Some(0),
        payload: Some(Payload::Batch(batch.into())),
        ..v1::ProduceRequest::default()
    }
}

pub(crate) fn record_request(
    topic: &TopicName,
    partition: PartitionIndex,
    value: impl Into<Bytes>,
) -> v1::ProduceRequest {
    let record = v1::Record {
        value: Some(value.into()),
        ..v1::Record::default()
    };
    v1::ProduceRequest {
        topic: topic.to_string(),
        partition: Some(partition.get()),
        payload: Some(Payload::Records(v1::PlainRecords {
            records: vec![record],
        })),
        ..v1::ProduceRequest::default()
    }
}
