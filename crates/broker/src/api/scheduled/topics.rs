//! The internal topics for scheduled messages. The first scheduled message creates them.

use flotilla_protocol::{ApiError, schedule_progress_topic, scheduled_topic};
use flotilla_types::limits::RECORD_BYTES_MAX;

use crate::limits::{SCHEDULED_MESSAGE_BYTES_MAX, SCHEDULED_PARTITIONS};
use crate::node::Node;
use crate::topics::InternalTopic;

/// For the name of the target topic and the other fields.
const ROOM_BYTES: usize = 4 << 10;

impl Node {
    pub(super) async fn require_schedule(&self) -> Result<(), ApiError> {
        self.refuse_early("scheduled messages").await?;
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
        self.require_topics(&topics).await
    }
}
