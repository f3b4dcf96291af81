//! Writes and reads the records of internal topics, with the rights of the node.

use std::sync::Arc;
use std::time::Duration;

use flotilla_protocol::limits::PRODUCE_TIMEOUT_MS_DEFAULT;
use flotilla_protocol::v1::produce_request::Payload;
use flotilla_protocol::{ApiError, OffsetSpec, v1};
use flotilla_types::{Offset, PartitionIndex, TopicName};
use futures::future::BoxFuture;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use tokio::time::Instant;

use super::{FetchService, ProduceService};
use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::core::peers::call_peer;
use crate::core::router::{Forwarding, LeaderLocation};

/// How long a reader continues.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReadUntil {
    FirstRecord,
    HighWatermark,
    /// Stops before this offset.
    Offset(Offset),
    /// Follows the leader, until the partition has another one.
    NewLeader,
}

impl ProduceService {
    /// Also returns the client address of the leader, which can be empty.
    pub(crate) fn append_own<'a>(
        &'a self,
        topic: &'a TopicName,
        partition: PartitionIndex,
        records: Vec<v1::Record>,
    ) -> BoxFuture<'a, Result<(v1::ProduceResponse, String), ApiError>> {
        let node = &self.node;
        let request = v1::ProduceRequest {
            topic: topic.to_string(),
            partition: Some(partition.get()),
            payload: Some(Payload::Records(v1::PlainRecords { records })),
            ..v1::ProduceRequest::default()
        };
        Box::pin(async move {
            let timeout = Duration::from_millis(PRODUCE_TIMEOUT_MS_DEFAULT.into());
            let located = node.locate(topic, partition).await?;
            let (stored, leader) = match node
                .route_to_leader(&located, Forwarding::Allowed, Instant::now() + timeout)
                .await?
            {
                LeaderLocation::Here(_) => {
                    (self.produce_one(request, Origin::default()).await?, node.id)
                }
                // A pipeline would first open a stream, which takes another round trip.
                LeaderLocation::At(leader) => {
                    let request = Origin::default().forward(request, node.peers.cluster(), timeout);
                    node.meters.forwarded.increment(1);
                    let channel = node.peers.channel(leader).await?;
                    let stored = call_peer(channel, request).await;
                    (
                        stored
                            .map_err(|status| node.peers.failed(leader, &status))?
                            .into_inner(),
                        leader,
                    )
                }
            };
            Ok((
                stored,
                node.state()
                    .node(leader)
                    .map(|node| node.addresses.client.clone())
                    .unwrap_or_default(),
            ))
        })
    }
}

pub(crate) fn read_own(
    node: &Arc<Node>,
    topic: &TopicName,
    partition: PartitionIndex,
    start: OffsetSpec,
    until: ReadUntil,
) -> BoxStream<'static, Result<v1::FetchedRecord, ApiError>> {
    read_own_for(node, &Origin::default(), topic, partition, start, until)
}

/// Like [`read_own`], but from a copy without a majority if the caller accepts that.
pub(crate) fn read_own_for(
    node: &Arc<Node>,
    caller: &Origin,
    topic: &TopicName,
    partition: PartitionIndex,
    start: OffsetSpec,
    until: ReadUntil,
) -> BoxStream<'static, Result<v1::FetchedRecord, ApiError>> {
    let request = v1::FetchRequest {
        topic: topic.to_string(),
        partition: partition.get(),
        start: Some(start.into()),
        follow: until == ReadUntil::NewLeader,
        max_records: (until == ReadUntil::FirstRecord).then_some(1),
        end_offset: match until {
            ReadUntil::Offset(end) => Some(end.get()),
            _ => None,
        },
        plain_records: true,
        accepts_gaps: true,
        ..v1::FetchRequest::default()
    };
    let service = FetchService::new(Arc::clone(node));
    let reader = Origin::node_with(caller.copy_note());
    let responses = stream::once(async move {
        let responses = match until {
            ReadUntil::NewLeader => service.respond_at_leader(request).await?,
            ReadUntil::FirstRecord | ReadUntil::HighWatermark | ReadUntil::Offset(_) => {
                service.respond(request, &reader).await?
            }
        };
        Ok::<_, ApiError>(responses.map_err(ApiError::from))
    });
    let records = responses
        .try_flatten()
        .map_ok(|response| stream::iter(response.records).map(Ok));
    records.try_flatten().boxed()
}
