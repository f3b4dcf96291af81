//! How far a partition with subscriptions may exceed `retention_bytes` before its records are deleted.

use flotilla_config::TopicConfig;
use flotilla_raft::Partition;
use flotilla_state::limits::CHECKPOINT_INTERVAL_BYTES;
use flotilla_types::Offset;

use crate::core::node::Node;

/// Records can wait until a partition exceeds `retention_bytes` by this size, or has twice the configured size.
const SURPLUS_BYTES: u64 = 4 * CHECKPOINT_INTERVAL_BYTES;

/// How long records wait that exceed `retention_bytes`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Limit {
    /// Subscriptions should save their messages now.
    Soon,
    /// The records are deleted.
    Now,
}

/// Like [`Partition::surplus_end`], with the records that are only in the archive.
pub(crate) fn surplus_end(
    node: &Node,
    partition: &Partition,
    config: &TopicConfig,
) -> Option<Offset> {
    let key = (partition.raft_group(), config.retention_bytes()?);
    let archived = node
        .archive
        .as_ref()
        .and_then(|archive| archive.surplus_ends.lock().get(&key).copied());
    partition
        .surplus_end(config)
        .max(archived.filter(|end| *end > partition.first_offset()))
}

/// The configuration with a higher `retention_bytes`.
pub(crate) fn with_limit(config: TopicConfig, limit: Limit) -> TopicConfig {
    let bytes = config.retention_bytes().map(|wanted| {
        let more = wanted.max(SURPLUS_BYTES);
        wanted.saturating_add(match limit {
            Limit::Soon => more / 2,
            Limit::Now => more,
        })
    });
    TopicConfig {
        retention_bytes: bytes,
        ..config
    }
}
