//! What every reader checks and counts.

use std::ops::Range;

use bytes::Bytes;
use flotilla_protocol::ApiError;
use flotilla_raft::Partition;
use flotilla_types::{ErrorCode, Offset};
use tokio::time::Instant;

use crate::core::node::Node;
use crate::core::router::Located;
use crate::core::{errors, majority};

/// Batches that a client is about to get.
pub(super) struct Served<'a> {
    pub(super) batches: &'a [Bytes],
    pub(super) offsets: Range<Offset>,
    pub(super) record_count: u64,
    pub(super) began: Instant,
}

/// Fails if the node stops, if the topic was deleted, or if this node's replica is damaged, incomplete or was moved away.
pub(super) fn require_readable(
    node: &Node,
    located: &Located,
    partition: &Partition,
) -> Result<(), ApiError> {
    node.refuse_when_stopping()?;
    node.require_existing(located)?;
    if node.raft.is_parked(located.group) {
        return Err(errors::replica_damaged());
    }
    if !node.raft.has_opened(located.group) || partition.lacks_records() {
        return Err(errors::replica_moved());
    }
    Ok(())
}

/// Fails if this node knows no leader. It then cannot expect new records, although other nodes may have them.
pub(super) fn require_leader(node: &Node, located: &Located) -> Result<(), ApiError> {
    let leadership = node.raft.confirmed_leadership(located.group);
    if leadership.is_some_and(|now| now.leader.is_some()) {
        return Ok(());
    }
    let error = ApiError::new(
        ErrorCode::LeaderNotAvailable,
        "this node knows no leader of the partition: continue at another node",
    );
    Err(majority::explain(node, located.group, error))
}

impl Served<'_> {
    /// Updates the metrics and the traces.
    pub(super) fn record(self, node: &Node, located: &Located) {
        if let Some(tracer) = &node.config.tracer {
            let source = (&located.name, located.index);
            tracer.on_consumed(source, self.batches, self.offsets, self.began);
        }
        let bytes = self.batches.iter().map(Bytes::len).sum();
        node.meters
            .on_fetched(&located.name, self.record_count, bytes);
    }
}
