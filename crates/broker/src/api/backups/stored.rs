//! Reads the records of a cut, from this node's replica if it has applied the cut, or else from the leader.

use std::time::Duration;

use flotilla_archive::{ArchiveError, Source};
use flotilla_batch::RecordBatch;
use flotilla_protocol::{ApiError, v1};
use flotilla_raft::{Partition, ReadError};
use flotilla_types::{ErrorCode, LogIndex, Offset, PartitionIndex, TopicId};
use futures::future::BoxFuture;
use tokio::time::{Instant, timeout};
use tonic::Response;

use super::BackupService;
use crate::core::call::LocalCall;
use crate::core::errors;
use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::core::peers::call_peer;
use crate::core::router::{Forwarding, LeaderLocation};

const TIMEOUT: Duration = Duration::from_secs(10);
const APPLY_WAIT_MAX: Duration = Duration::from_secs(1);
const LEADER_TIMEOUT: Duration = Duration::from_secs(2);

impl LocalCall for v1::ReadStoredRequest {
    async fn handle(
        self,
        service: &BackupService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let read = timeout(TIMEOUT, Box::pin(read(&service.node, self, &origin))).await;
        read.unwrap_or_else(|_| {
            Err(ApiError::new(
                ErrorCode::Timeout,
                "the partition was not read in time",
            ))
        })
    }
}

impl Source for BackupService {
    fn read(
        &self,
        request: v1::ReadStoredRequest,
    ) -> BoxFuture<'_, Result<v1::ReadStoredResponse, ArchiveError>> {
        Box::pin(async move {
            request
                .handle(self, Origin::default())
                .await
                .map_err(|error| ArchiveError::Source(error.message))
        })
    }
}

async fn read(
    node: &Node,
    request: v1::ReadStoredRequest,
    origin: &Origin,
) -> Result<v1::ReadStoredResponse, ApiError> {
    let name = node
        .state()
        .topic(TopicId::new(request.topic_id))
        .map(|topic| topic.name.clone());
    let deleted = || ApiError::new(ErrorCode::UnknownTopic, "the topic was deleted");
    let located = node
        .locate(
            &name.ok_or_else(deleted)?,
            PartitionIndex::new(request.partition),
        )
        .await?;
    if located.topic.get() != request.topic_id {
        return Err(deleted());
    }
    if request.is_for_repair
        && let Some(partition) = node.raft.partition(located.group)
    {
        // A follower learns of a commit a moment after the leader.
        let applying = partition.wait_applied(LogIndex::new(request.applied));
        let _ = timeout(APPLY_WAIT_MAX, applying).await;
    }
    // Only then does it know all aborts of the cut.
    let has_cut = |partition: &Partition| {
        !partition.lacks_records()
            && partition.with_applied(|_, applied| applied >= request.applied)
    };
    if let Some(partition) = node.raft.partition(located.group).filter(has_cut) {
        return read_here(&partition, &request).await;
    }
    if request.is_for_repair {
        return Err(errors::replica_moved());
    }
    match node
        .route_to_leader(
            &located,
            Forwarding::of(origin, false),
            Instant::now() + LEADER_TIMEOUT,
        )
        .await?
    {
        LeaderLocation::Here(partition) if has_cut(&partition) => {
            read_here(&partition, &request).await
        }
        LeaderLocation::Here(_) => Err(errors::no_leader(&located.name, located.index)),
        LeaderLocation::At(leader) => {
            let connection = node.peers.channel_for_fetch(leader).await?;
            let request = origin.forward(request, node.peers.cluster(), 2 * TIMEOUT);
            call_peer(connection.channel.clone(), request)
                .await
                .map(Response::into_inner)
                .map_err(|status| node.peers.failed_to_read(leader, &status))
        }
    }
}

async fn read_here(
    partition: &Partition,
    request: &v1::ReadStoredRequest,
) -> Result<v1::ReadStoredResponse, ApiError> {
    let offsets = Offset::new(request.offset)..Offset::new(request.end_offset);
    let read = if request.is_for_repair {
        partition.read_own_batches(offsets).await
    } else {
        partition.read_committed_batches(offsets).await
    };
    let read = match read {
        Err(ReadError::Unreadable(damaged)) if request.is_for_repair => {
            return Ok(v1::ReadStoredResponse {
                is_damaged: true,
                next_offset: damaged.offsets.end.get(),
                ..Default::default()
            });
        }
        read => read.map_err(errors::from_read)?,
    };
    let was_open = |batch: &RecordBatch| {
        let producer = batch.producer().filter(|_| batch.is_transactional());
        let first = producer.and_then(|producer| request.open_transactions.get(&producer.id.get()));
        first.is_some_and(|first| batch.base_offset().get() >= *first)
    };
    let committed = read.batches.into_iter().filter(|one| !was_open(&one.batch));
    let batches = committed.map(|one| v1::StoredBatch {
        appended_at_ms: one.appended_at.as_millis(),
        batch: one.batch.into_bytes(),
    });
    Ok(v1::ReadStoredResponse {
        batches: batches.collect(),
        next_offset: read.next_offset.get(),
        log_start: partition.first_offset().get(),
        cleaned_to: partition
            .compacted()
            .map_or(0, |done| done.run.clean_to.get()),
        is_damaged: false,
    })
}
