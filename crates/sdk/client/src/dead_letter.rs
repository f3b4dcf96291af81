//! Where a dead letter was published first.

use flotilla_types::{Offset, PartitionIndex, Timestamp, TopicName};

use super::MessagePosition;
use crate::{ConsumerRecord, PartitionName};

/// Headers of a dead letter with the original position and timestamp.
pub const DEAD_LETTER_TOPIC_HEADER: &str = "dead-letter-topic";
pub const DEAD_LETTER_PARTITION_HEADER: &str = "dead-letter-partition";
pub const DEAD_LETTER_OFFSET_HEADER: &str = "dead-letter-offset";
pub const DEAD_LETTER_PUBLISH_TIME_HEADER: &str = "dead-letter-publish-time-ms";
/// Headers of a dead letter with the cause.
pub const DEAD_LETTER_REASON_HEADER: &str = "dead-letter-reason";
pub const DEAD_LETTER_ATTEMPTS_HEADER: &str = "dead-letter-attempts";

impl MessagePosition {
    /// The position of a record, or the original one if the record is a dead letter.
    pub(super) fn of(record: &ConsumerRecord) -> Self {
        Self::of_dead_letter(record).unwrap_or_else(|| Self {
            source: PartitionName::new(record.topic.clone(), record.partition),
            offset: record.offset,
            published_at: Some(record.timestamp),
        })
    }

    fn of_dead_letter(record: &ConsumerRecord) -> Option<Self> {
        let text = |name| text_header(record, name);
        let topic = TopicName::parse(text(DEAD_LETTER_TOPIC_HEADER)?).ok()?;
        let partition = text(DEAD_LETTER_PARTITION_HEADER)?.parse().ok()?;
        let offset = text(DEAD_LETTER_OFFSET_HEADER)?.parse().ok()?;
        let published_at = text(DEAD_LETTER_PUBLISH_TIME_HEADER).and_then(|at| at.parse().ok());
        Some(Self {
            source: PartitionName::new(topic, PartitionIndex::new(partition)),
            offset: Offset::new(offset),
            published_at: published_at.map(Timestamp::from_millis),
        })
    }
}

/// The value of the last header with this name, if it is text.
pub(crate) fn text_header<'a>(record: &'a ConsumerRecord, name: &str) -> Option<&'a str> {
    let mut headers = record.headers.iter().rev();
    let header = headers.find(|header| header.key == name)?;
    std::str::from_utf8(header.value.as_deref()?).ok()
}
