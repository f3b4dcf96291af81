//! The internal topics for scheduled messages. The first scheduled message creates them.

use flotilla_protocol::{
    ApiError, schedule_progress_topic, schedule_redrives_topic, scheduled_topic,
};
use flotilla_types::limits::RECORD_BYTES_MAX;

use crate::core::metadata::{InternalTopic, require_topics};
use crate::core::node::Node;
use crate::limits::{SCHEDULED_MESSAGE_BYTES_MAX, SCHEDULED_PARTITIONS};

/// For the name of the target topic and the other fields.
const ROOM_BYTES: usize = 4 << 10;
/// Twice the retention of the dead letters.
const REDRIVES_RETENTION_MS: u64 = 60 * 24 * 60 * 60 * 1_000;

pub(super) async fn require_schedule(node: &Node) -> Result<(), ApiError> {
    node.require_support("scheduled messages").await?;
    let topic = |name, record_bytes: usize| InternalTopic {
        name,
        partitions: SCHEDULED_PARTITIONS,
        config: vec![
            ("retention_ms", "-1".to_owned()),
            ("max_record_bytes", record_bytes.to_string()),
        ],
    };
    let topics = [
        topic(scheduled_topic(), SCHEDULED_MESSAGE_BYTES_MAX + ROOM_BYTES),
        topic(schedule_progress_topic(), RECORD_BYTES_MAX),
    ];
    require_topics(node, &topics).await
}

pub(super) async fn require_redrives(node: &Node) -> Result<(), ApiError> {
    let topics = [InternalTopic {
        name: schedule_redrives_topic(),
        partitions: 1,
        config: vec![("retention_ms", REDRIVES_RETENTION_MS.to_string())],
    }];
    require_topics(node, &topics).await
}
