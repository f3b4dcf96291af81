//! Records to be produced.

use bytes::Bytes;
use flotilla_batch::Header;
use flotilla_types::{PartitionIndex, Timestamp, TopicName};

/// A record with its destination.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProducerRecord {
    pub topic: TopicName,
    /// The partition to write to. Default: the key determines it, as in Kafka's clients. Records without a key
    /// are distributed one batch at a time.
    pub partition: Option<PartitionIndex>,
    pub key: Option<Bytes>,
    /// `None` means a tombstone.
    pub value: Option<Bytes>,
    pub headers: Vec<Header>,
    /// Default: the current time.
    pub timestamp: Option<Timestamp>,
}

impl ProducerRecord {
    /// A record without a key.
    pub fn new(topic: TopicName, value: impl Into<Bytes>) -> Self {
        Self {
            topic,
            partition: None,
            key: None,
            value: Some(value.into()),
            headers: Vec::new(),
            timestamp: None,
        }
    }

    /// A record without a value, which deletes the key under compaction.
    pub fn tombstone(topic: TopicName, key: impl Into<Bytes>) -> Self {
        Self {
            topic,
            partition: None,
            key: Some(key.into()),
            value: None,
            headers: Vec::new(),
            timestamp: None,
        }
    }

    #[must_use]
    pub fn key(mut self, key: impl Into<Bytes>) -> Self {
        self.key = Some(key.into());
        self
    }

    #[must_use]
    pub fn partition(mut self, partition: PartitionIndex) -> Self {
        self.partition = Some(partition);
        self
    }

    #[must_use]
    pub fn header(mut self, key: impl Into<String>, value: impl Into<Bytes>) -> Self {
        self.headers.push(Header {
            key: key.into(),
            value: Some(value.into()),
        });
        self
    }

    #[must_use]
    pub fn timestamp(mut self, timestamp: Timestamp) -> Self {
        self.timestamp = Some(timestamp);
        self
    }

    /// Approximate size of the record in a batch.
    pub(crate) fn bytes(&self) -> usize {
        /// Typical size of the lengths, deltas and attributes of a record.
        const OVERHEAD: usize = 16;
        let optional = |bytes: &Option<Bytes>| bytes.as_ref().map_or(0, Bytes::len);
        let headers = self.headers.iter();
        let header_bytes: usize = headers
            .map(|header| header.key.len() + optional(&header.value) + 4)
            .sum();
        optional(&self.key) + optional(&self.value) + header_bytes + OVERHEAD
    }
}
