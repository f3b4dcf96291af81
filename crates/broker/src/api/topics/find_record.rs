//! Finds the oldest record that a consumer has not read, and the time at which it was appended.

use std::time::Duration;

use flotilla_protocol::{ApiError, v1};
use flotilla_raft::{Ends, Isolation, Partition};
use flotilla_state::access::{AccessAction, Resource};
use flotilla_types::{ErrorCode, NodeId, Offset, PartitionIndex, TopicName};
use tokio::time::{Instant, timeout_at};
use tonic::Code;

use super::TopicService;
use crate::core::call::{Access, ApiService, Audit, Call, Local, LocalCall};
use crate::core::errors;
use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::core::peers::call_peer;
use crate::core::router::{Forwarding, LeaderLocation, Located};

/// Less than the time in which a client tries another node.
const TIMEOUT: Duration = Duration::from_millis(1_500);

impl Call for v1::FindRecordRequest {
    type Service = TopicService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        let action = if self.lists_append_times {
            AccessAction::Consume
        } else {
            AccessAction::Describe
        };
        Access::Needs(action, Resource::Topic(&self.topic))
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }

    fn validate(&self, node: &Node) -> Result<(), ApiError> {
        node.refuse_when_stopping()?;
        TopicName::parse(&self.topic)?;
        Ok(())
    }
}

impl LocalCall for v1::FindRecordRequest {
    async fn handle(
        self,
        service: &TopicService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let (node, name) = (service.node(), TopicName::parse(&self.topic)?);
        let located = node
            .locate(&name, PartitionIndex::new(self.partition))
            .await?;
        let deadline = Instant::now() + TIMEOUT;
        let found = timeout_at(deadline, find(node, &located, self, &origin, deadline)).await;
        found.unwrap_or_else(|_| Err(errors::no_leader(&located.name, located.index)))
    }
}

async fn find(
    node: &Node,
    located: &Located,
    request: v1::FindRecordRequest,
    origin: &Origin,
    deadline: Instant,
) -> Result<v1::FindRecordResponse, ApiError> {
    let partition = match node
        .route_to_leader(located, Forwarding::of(origin, false), deadline)
        .await?
    {
        LeaderLocation::Here(partition) => partition,
        LeaderLocation::At(leader) => return forward(node, leader, request, origin).await,
    };
    let settled = partition.wait_settled().await;
    settled.map_err(|error| errors::from_append(&error))?;
    let start = node.log_start(&partition, located.topic).await?;
    let start = start.max(Offset::new(request.offset));
    if request.lists_append_times {
        return Ok(v1::FindRecordResponse {
            record: None,
            append_times: Some(Box::pin(append_times(node, located, &partition, start)).await?),
        });
    }
    let stable = Isolation::Committed.end(&partition);
    let found = match Isolation::Committed.first_record(&partition, start).await {
        // The records behind an open transaction wait too.
        Ok(None) if !partition.open_transactions().is_empty() => {
            partition.first_record(start.max(stable)).await
        }
        found => found,
    };
    let record = found
        .map_err(errors::from_read)?
        .map(|(offset, appended_at)| v1::FoundRecord {
            offset: offset.get(),
            append_time_ms: appended_at.as_millis(),
        });
    Ok(v1::FindRecordResponse {
        record,
        append_times: None,
    })
}

async fn append_times(
    node: &Node,
    located: &Located,
    partition: &Partition,
    start: Offset,
) -> Result<v1::AppendTimes, ApiError> {
    let confirmed = partition.confirm_leading().await;
    confirmed.map_err(|error| errors::from_append(&error))?;
    let ends = Ends::of(partition);
    let stable = ends.at(Isolation::Committed);
    let read = partition.read_committed_batches(start..stable).await;
    let read = read.map_err(errors::from_read)?;
    let partition_count = node.partition_count(&located.name).await?;
    let runs = read
        .batches
        .chunk_by(|batch, next| batch.appended_at == next.appended_at);
    let runs = runs
        .filter_map(<[_]>::last)
        .map(|last| v1::append_times::Run {
            end_offset: last.batch.end_offset().get(),
            append_time_ms: last.appended_at.as_millis(),
        });
    Ok(v1::AppendTimes {
        runs: runs.collect(),
        next_offset: read.next_offset.min(stable).max(start).get(),
        last_stable_offset: stable.get(),
        high_watermark: ends.high_watermark.get(),
        partition_count,
    })
}

async fn forward(
    node: &Node,
    leader: NodeId,
    request: v1::FindRecordRequest,
    origin: &Origin,
) -> Result<v1::FindRecordResponse, ApiError> {
    let channel = node.peers.channel(leader).await?;
    // The timeout of this node ends first. One of the transport would close the connection, which other calls share.
    let request = origin.forward(request, node.peers.cluster(), 2 * TIMEOUT);
    match call_peer(channel, request).await {
        Ok(response) => Ok(response.into_inner()),
        Err(status) if status.code() == Code::Unimplemented => Err(ApiError::new(
            ErrorCode::InvalidArgument,
            format!(
                "node {leader}, which leads the partition, runs an earlier release: upgrade it"
            ),
        )),
        Err(status) => Err(node.peers.failed_to_read(leader, &status)),
    }
}
