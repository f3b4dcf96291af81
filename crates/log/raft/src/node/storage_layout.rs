//! Tells storage what it cannot know itself: whether it may use shared segments, and how long each partition keeps its records.

use flotilla_state::metadata::{FormatLevel, MetadataState, Topic};
use flotilla_storage::Retention;
use flotilla_types::NodeId;

use super::RaftNode;

const SHARED_SEGMENTS_LEVEL: FormatLevel = FormatLevel::new(4);

impl RaftNode {
    /// Call it after changes of the metadata. It visits all partitions.
    pub fn update_storage_layout(&self, node: NodeId, state: &MetadataState) {
        let retentions = state.partitions_on(node).filter_map(|(id, partition)| {
            Some((
                partition.raft_group,
                retention_on_disk(state.topic(id.topic)?),
            ))
        });
        self.storage.set_retentions(retentions);
        if state.format_level() >= SHARED_SEGMENTS_LEVEL {
            self.storage.enable_shared_segments();
        }
    }
}

fn retention_on_disk(topic: &Topic) -> Retention {
    let local = topic.local_retention();
    let least = |limits: [Option<u64>; 2]| limits.into_iter().flatten().min();
    Retention {
        age_ms: least([
            topic.config.retention_ms(),
            local.and_then(|local| local.ms),
        ]),
        bytes: least([
            topic.config.retention_bytes(),
            local.and_then(|local| local.bytes),
        ]),
        is_compacted: topic.config.cleanup_policy.compacts(),
    }
}
