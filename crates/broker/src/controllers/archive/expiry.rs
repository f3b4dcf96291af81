//! In the partitions that this node leads: applies retention to the records that are only in the archive.

use std::collections::HashMap;

use flotilla_archive::{ArchiveError, saved_in};
use flotilla_config::TopicConfig;
use flotilla_raft::Partition;
use flotilla_state::metadata::Restore;
use flotilla_types::{Offset, PartitionId};
use tokio::time::timeout;

use super::offloading::note_unproposed;
use crate::api::records::surplus_limit::{Limit, with_limit};
use crate::controllers::retention::{STEP_TIMEOUT, led_partitions};
use crate::core::archive::{NodeArchive, numbers, owner_of};
use crate::core::node::Node;

#[derive(Debug, thiserror::Error)]
pub(super) enum ExpiryError {
    #[error("some records are only in the archive, and archive.url is not set: set it again")]
    NoArchive,
    #[error("retention cannot examine the records in the archive: {0}")]
    Archive(ArchiveError),
}

/// One partition that fails does not hold up the others.
pub(super) async fn expire_all(node: &Node) -> Result<(), ExpiryError> {
    let state = node.state();
    let mut surplus_ends = HashMap::new();
    let mut result = Ok(());
    for (id, partition, config) in led_partitions(node) {
        if partition.offloaded().is_empty() || state.topic(id.topic).is_none_or(Restore::is_hidden)
        {
            continue;
        }
        let archive = node.archive.as_ref().ok_or(ExpiryError::NoArchive)?;
        match expire(node, archive, id, &partition, config).await {
            Ok(ends) => {
                let group = partition.raft_group();
                surplus_ends.extend(ends.into_iter().map(|(bytes, end)| ((group, bytes), end)));
            }
            Err(error) => result = Err(ExpiryError::Archive(error)),
        }
    }
    if let Some(archive) = &node.archive {
        *archive.surplus_ends.lock() = surplus_ends;
    }
    result
}

/// Deletes records for their age. Returns what exceeds each limit of the size: that waits for subscriptions.
async fn expire(
    node: &Node,
    archive: &NodeArchive,
    id: PartitionId,
    partition: &Partition,
    config: TopicConfig,
) -> Result<Vec<(u64, Offset)>, ArchiveError> {
    let owner = &owner_of(&node.state());
    let offloaded = numbers(&partition.offloaded());
    let point = archive.reader.point(owner, |_| true).await?;
    let saved_start = saved_in(&point, id).and_then(|saved| Some(saved.cut.as_ref()?.log_start));
    // The survivor of a lost majority may have missed a deletion that the archive has seen.
    if let Some(start) = saved_start.filter(|start| *start > offloaded.start) {
        delete_until(node, partition, start.min(offloaded.end)).await;
        return Ok(Vec::new());
    }
    let mut ends = Vec::new();
    for config in [
        config,
        with_limit(config, Limit::Soon),
        with_limit(config, Limit::Now),
    ] {
        let Some(bytes) = config.retention_bytes() else {
            break;
        };
        let archived = bytes.saturating_sub(partition.local_bytes());
        ends.push((
            bytes,
            Offset::new(
                archive
                    .reader
                    .surplus_end(owner, id, offloaded.clone(), archived)
                    .await?,
            ),
        ));
    }
    if let Some(retention_ms) = config
        .retention_ms()
        .filter(|_| node.agreed_time.is_agreed())
    {
        let oldest_ms = node
            .deletion_time()
            .get()
            .minus_millis(retention_ms)
            .as_millis();
        let end = archive
            .reader
            .expired_end(owner, id, offloaded.clone(), oldest_ms)
            .await?;
        if end > offloaded.start {
            delete_until(node, partition, end).await;
        }
    }
    Ok(ends)
}

async fn delete_until(node: &Node, partition: &Partition, end: u64) {
    let deletion = partition.delete_records(Offset::new(end), node.now());
    match timeout(STEP_TIMEOUT, deletion).await {
        Ok(Ok(_)) => {}
        failed => note_unproposed(partition, &failed),
    }
}
