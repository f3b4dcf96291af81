//! Finds the latest change that the partitions of a connector have. A node that fails can have written it after its last checkpoint.

use flotilla_client::{Client, ClientError, ErrorCode, PartitionIndex, ProducerOwner, TopicName};
use flotilla_postgres::Lsn;
use flotilla_worker::Tasks;

use crate::continuity::Written;
use crate::error::CaptureError;
use crate::position::Position;
use crate::progress::Progress;

/// Number of partitions that are opened at a time.
const OPENING_MAX: usize = 32;

#[derive(Clone)]
pub(in crate::capture) struct Partitions {
    pub(in crate::capture) client: Client,
    pub(in crate::capture) owner: ProducerOwner,
    /// Identifies the replication slot in the positions of partitions.
    pub(in crate::capture) slot: u64,
}

impl Partitions {
    /// Lost heartbeats do not matter, so their topic is left out.
    pub(super) async fn written(
        &self,
        progress: &Progress,
        heartbeat_topic: Option<&str>,
    ) -> Result<Written, CaptureError> {
        let mut waiting = Vec::new();
        for (topic, count) in &progress.partitions {
            if Some(topic.as_str()) != heartbeat_topic
                && let Ok(topic) = TopicName::parse(topic)
            {
                waiting
                    .extend((0..*count).map(|index| (topic.clone(), PartitionIndex::new(index))));
            }
        }
        let (mut opening, mut latest) = (Tasks::new(), Written::default());
        loop {
            while opening.len() < OPENING_MAX
                && let Some((topic, partition)) = waiting.pop()
            {
                opening.spawn(self.clone().latest_change(topic, partition));
            }
            let Some(opened) = opening.join_next().await else {
                return Ok(latest);
            };
            if let Some((position, number)) = opened? {
                latest.record = latest.record.max(Some(position));
                // Records that belong to no transaction have the highest number.
                latest.commit = latest.commit.max((number < u64::MAX).then_some(position));
            }
        }
    }

    async fn latest_change(
        self,
        topic: TopicName,
        partition: PartitionIndex,
    ) -> Result<Option<(Lsn, u64)>, ClientError> {
        let opening = self.client.source_writer(&self.owner, topic, partition);
        match opening.await {
            Ok(writer) => Ok(Position::read(writer.position(), self.slot).latest_change()),
            Err(error) => match error.code() {
                ErrorCode::UnknownTopic | ErrorCode::UnknownPartition => Ok(None),
                _ => Err(error),
            },
        }
    }
}
