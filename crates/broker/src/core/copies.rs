//! Finds an intact copy of records that are damaged on this node: in the other replica, or in the archive.

use std::ops::Range;
use std::sync::{Arc, Weak};
use std::time::Duration;

use flotilla_batch::RecordBatch;
use flotilla_protocol::{ApiError, v1};
use flotilla_raft::{CommittedBatches, Copies, CopyError, DamagedRecords};
use flotilla_state::metadata::MetadataState;
use flotilla_state::partition::RewrittenBatch;
use flotilla_types::{ErrorCode, NodeId, Offset, PartitionId, Timestamp};
use futures::future::BoxFuture;
use tokio::time::timeout;

use crate::core::lost::{FoundCopy, given_up_gap, lost_records};
use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::core::peers::call_peer;

const PEER_TIMEOUT: Duration = Duration::from_secs(3);

pub(crate) struct NodeCopies(Weak<Node>);

impl NodeCopies {
    /// Call it before a partition is opened.
    pub(crate) fn install(node: &Arc<Node>) {
        node.raft
            .read_copies_from(Arc::new(Self(Arc::downgrade(node))));
    }
}

impl Copies for NodeCopies {
    fn read(
        &self,
        damaged: DamagedRecords,
        bytes_max: usize,
    ) -> BoxFuture<'_, Result<CommittedBatches, CopyError>> {
        Box::pin(async move {
            let node = self.0.upgrade();
            let node = node.ok_or_else(|| CopyError::unavailable("the node is stopping"))?;
            read(&node, &damaged, bytes_max).await
        })
    }
}

async fn read(
    node: &Node,
    damaged: &DamagedRecords,
    bytes_max: usize,
) -> Result<CommittedBatches, CopyError> {
    let state = node.state();
    let id = state.partition_of_group(damaged.group);
    let id = id.ok_or_else(|| CopyError::unavailable("the topic was deleted"))?;
    if let Some(gap) = given_up_gap(&state, id, &damaged.offsets) {
        return Ok(gap);
    }
    let mut lost = damaged.offsets.clone();
    let mut unreachable = None;
    let replicas = state
        .partition(id)
        .map_or(&[][..], |placed| &placed.replicas);
    for peer in replicas.iter().filter(|replica| **replica != node.id) {
        match read_replica(node, *peer, id, damaged).await {
            Ok(FoundCopy::Intact(batches)) => return Ok(batches),
            Ok(FoundCopy::Lacking(end)) => lost.end = lost.end.min(end),
            Err(error) => unreachable = Some(format!("node {peer}: {}", error.message)),
        }
    }
    if let Some(archive) = &node.archive {
        match archive.read_copy(&state, id, damaged, bytes_max).await {
            Ok(FoundCopy::Intact(batches)) => return Ok(batches),
            Ok(FoundCopy::Lacking(end)) => lost.end = lost.end.min(end),
            Err(error) => unreachable = Some(format!("the archive: {error}")),
        }
    }
    Err(match unreachable {
        Some(cause) => out_of_reach(&state, id, &lost, &cause),
        None => {
            let cause = format!(
                "they are damaged on node {}, and have no intact copy",
                node.id
            );
            lost_records(&state, id, lost, &cause)
        }
    })
}

async fn read_replica(
    node: &Node,
    peer: NodeId,
    id: PartitionId,
    damaged: &DamagedRecords,
) -> Result<FoundCopy, ApiError> {
    let request = v1::ReadStoredRequest {
        topic_id: id.topic.get(),
        partition: id.index.get(),
        offset: damaged.offsets.start.get(),
        end_offset: damaged.offsets.end.get(),
        applied: damaged.applied.get(),
        is_for_repair: true,
        ..Default::default()
    };
    let asking = async {
        let connection = node.peers.channel_for_fetch(peer).await?;
        let request = Origin::ask_only(request, node.peers.cluster(), 2 * PEER_TIMEOUT);
        let response = call_peer(connection.channel.clone(), request).await;
        response.map_err(|status| node.peers.failed_to_read(peer, &status))
    };
    let late = |_| ApiError::new(ErrorCode::Timeout, "it does not respond");
    let response = timeout(PEER_TIMEOUT, asking).await.map_err(late)??;
    copy_in(response.into_inner(), &damaged.offsets)
}

fn copy_in(
    response: v1::ReadStoredResponse,
    wanted: &Range<Offset>,
) -> Result<FoundCopy, ApiError> {
    let invalid = |problem: String| ApiError::new(ErrorCode::CorruptData, problem);
    let next_offset = Offset::new(response.next_offset).min(wanted.end);
    if next_offset <= wanted.start {
        return Err(invalid("it has not returned the records".to_owned()));
    }
    if response.is_damaged {
        return Ok(FoundCopy::Lacking(next_offset));
    }
    let mut batches = Vec::new();
    for stored in response.batches {
        batches.push(RewrittenBatch {
            appended_at: Timestamp::from_millis(stored.appended_at_ms),
            settled_at: None,
            batch: RecordBatch::parse(stored.batch).map_err(|error| invalid(error.to_string()))?,
        });
    }
    Ok(FoundCopy::Intact(CommittedBatches {
        batches,
        next_offset,
    }))
}

fn out_of_reach(
    state: &MetadataState,
    id: PartitionId,
    offsets: &Range<Offset>,
    cause: &str,
) -> CopyError {
    let topic = state
        .topic(id.topic)
        .map_or("", |topic| topic.name.as_str());
    CopyError::unavailable(format!(
        "the records at offsets {} to {} of partition {topic}/{} are damaged on this node, and their copy cannot be read now from \
         {cause}",
        offsets.start,
        offsets.end.get() - 1,
        id.index
    ))
}
