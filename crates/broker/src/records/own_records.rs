//! Writes and reads the records of internal topics, with the rights of the node.

use std::sync::Arc;

use flotilla_protocol::v1::produce_request::Payload;
use flotilla_protocol::{ApiError, OffsetSpec, v1};
use flotilla_types::{PartitionIndex, TopicName};
use futures::future::BoxFuture;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};

use super::{FetchService, produce_one};
use crate::node::Node;
use crate::origin::Origin;

/// How long a reader continues.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReadUntil {
    FirstRecord,
    HighWatermark,
    /// Until the node stops.
    Forever,
}

impl Node {
    pub(crate) fn append_own(
        self: &Arc<Self>,
        (topic, partition): (&TopicName, PartitionIndex),
        records: Vec<v1::Record>,
    ) -> BoxFuture<'_, Result<v1::ProduceResponse, ApiError>> {
        let request = v1::ProduceRequest {
            topic: topic.to_string(),
            partition: Some(partition.get()),
            payload: Some(Payload::Records(v1::PlainRecords { records })),
            ..v1::ProduceRequest::default()
        };
        Box::pin(async move { Ok(produce_one(self, request, Origin::default()).await?) })
    }

    pub(crate) fn read_own(
        self: &Arc<Self>,
        (topic, partition): (&TopicName, PartitionIndex),
        start: OffsetSpec,
        until: ReadUntil,
    ) -> BoxStream<'static, Result<v1::FetchedRecord, ApiError>> {
        let request = v1::FetchRequest {
            topic: topic.to_string(),
            partition: partition.get(),
            start: Some(start.into()),
            follow: until == ReadUntil::Forever,
            max_records: (until == ReadUntil::FirstRecord).then_some(1),
            plain_records: true,
            accepts_gaps: true,
            ..v1::FetchRequest::default()
        };
        let service = FetchService::new(Arc::clone(self));
        let answers = stream::once(async move {
            let answers = service.answer(request, &Origin::default()).await?;
            Ok::<_, ApiError>(answers.map_err(ApiError::from))
        });
        let records = answers
            .try_flatten()
            .map_ok(|answer| stream::iter(answer.records).map(Ok));
        records.try_flatten().boxed()
    }
}
