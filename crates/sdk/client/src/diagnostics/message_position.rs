//! Where a message was first published.

use flotilla_types::{Offset, PartitionIndex, Timestamp, TopicName};

use crate::dead_letter::{
    DEAD_LETTER_OFFSET_HEADER, DEAD_LETTER_PARTITION_HEADER, DEAD_LETTER_PUBLISH_TIME_HEADER,
    DEAD_LETTER_TOPIC_HEADER, text_header,
};
use crate::{ConsumerRecord, PartitionName};

/// The position at which a message was published.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MessagePosition {
    pub source: PartitionName,
    pub offset: Offset,
    /// Timestamp of the message, if it is known.
    pub published_at: Option<Timestamp>,
}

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
