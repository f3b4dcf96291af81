//! Finds the positions at which a group has nothing left to read.
//!
//! The high watermark cannot tell: the offsets below it may belong to transaction markers, or to records that are gone.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use flotilla_protocol::{ApiError, v1};
use flotilla_types::{Offset, PartitionId};
use futures::{StreamExt, stream};
use tokio::time::sleep;

use crate::api::topics::TopicService;
use crate::core::call::LocalCall;
use crate::core::node::Node;
use crate::core::origin::Origin;

const SEARCHES_IN_FLIGHT_MAX: usize = 16;
/// For all partitions together.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(20);

pub(super) type Positions = BTreeMap<PartitionId, BTreeSet<Offset>>;

/// The lowest of the positions that no record follows. A partition is absent if it has no such position, or did not respond.
pub(super) type ReadEnds = BTreeMap<PartitionId, Offset>;

pub(super) async fn find(node: &Arc<Node>, positions: Positions) -> ReadEnds {
    let searches = stream::iter(positions).map(|(partition, positions)| async move {
        match Box::pin(search(node, partition, Vec::from_iter(positions))).await {
            Ok(end) => Some((partition, end?)),
            Err(error) => {
                tracing::debug!(?partition, %error, "cannot look for unread records; their groups are kept");
                None
            }
        }
    });
    let ends = searches.buffer_unordered(SEARCHES_IN_FLIGHT_MAX);
    let ends: Vec<_> = ends.take_until(sleep(SEARCH_TIMEOUT)).collect().await;
    ends.into_iter().flatten().collect()
}

/// A binary search in ascending positions.
async fn search(
    node: &Arc<Node>,
    partition: PartitionId,
    positions: Vec<Offset>,
) -> Result<Option<Offset>, ApiError> {
    let metadata = node.state();
    let Some(topic) = metadata.topic(partition.topic) else {
        return Ok(None);
    };
    let service = TopicService::new(node.clone());
    let mut unknown = 0..positions.len();
    while !unknown.is_empty() {
        let middle = unknown.start.midpoint(unknown.end);
        let request = v1::FindRecordRequest {
            topic: topic.name.to_string(),
            partition: partition.index.get(),
            offset: positions[middle].get(),
            lists_append_times: false,
        };
        match request.handle(&service, Origin::default()).await?.record {
            Some(_) => unknown.start = middle + 1,
            None => unknown.end = middle,
        }
    }
    Ok(positions.get(unknown.end).copied())
}
