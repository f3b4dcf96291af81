//! The internal topics for scheduled messages. The first scheduled message creates them.

use std::time::Duration;

use flotilla_protocol::{ApiError, schedule_progress_topic, scheduled_topic};
use flotilla_state::metadata::MetadataCommand;
use flotilla_types::limits::{RECORD_BYTES_MAX, SCHEDULED_MESSAGE_BYTES_MAX, SCHEDULED_PARTITIONS};
use flotilla_types::{ErrorCode, TopicName};
use tokio::time::Instant;

use crate::node::Node;

const CREATE_LIMIT: Duration = Duration::from_secs(15);
/// For the name of the target topic and the other fields.
const ROOM_BYTES: usize = 4 << 10;

impl Node {
    pub(super) async fn require_schedule(&self) -> Result<(), ApiError> {
        self.refuse_early("scheduled messages").await?;
        let deadline = Instant::now() + CREATE_LIMIT;
        loop {
            let state = self.state();
            if state.topic_named(&scheduled_topic()).is_some() {
                return Ok(());
            }
            self.catch_up().await?;
            let state = self.state();
            if state.topic_named(&scheduled_topic()).is_some() {
                return Ok(());
            }
            let replication_factor = self.default_replication_factor();
            let create = |name: TopicName, record_bytes: usize| MetadataCommand::CreateTopic {
                name,
                partitions: SCHEDULED_PARTITIONS,
                replication_factor,
                config: vec![
                    ("retention_ms".to_owned(), "-1".to_owned()),
                    ("max_record_bytes".to_owned(), record_bytes.to_string()),
                ],
                is_internal: true,
            };
            let command = MetadataCommand::Together {
                topics_version: state.topics_version(),
                commands: vec![
                    create(scheduled_topic(), SCHEDULED_MESSAGE_BYTES_MAX + ROOM_BYTES),
                    create(schedule_progress_topic(), RECORD_BYTES_MAX),
                ],
            };
            match self.propose(&command, deadline).await {
                Ok(proposed) => self.wait_for_version(proposed.version, deadline).await?,
                // Another request has created them, or another topic has changed in the meantime.
                Err(error)
                    if matches!(
                        error.code,
                        ErrorCode::VersionConflict | ErrorCode::TopicExists
                    ) && Instant::now() < deadline => {}
                Err(error) => return Err(error),
            }
        }
    }
}
