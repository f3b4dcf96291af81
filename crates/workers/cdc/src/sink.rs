//! Distributes events to the partitions of their topics.

use std::collections::BTreeMap;

use bytes::{Bytes, BytesMut};
use flotilla_cdc_config::ConnectorSettings;
use flotilla_client::admin::{NewTopic, TopicDescription};
use flotilla_client::{ErrorCode, Header, PartitionIndex, ProducerRecord, Timestamp, TopicName};
use flotilla_types::partition_of_key;

use crate::access::TopicAccess;
use crate::error::CaptureError;
use crate::event::Event;
use crate::lanes::Lanes;
use crate::position::Part;
use crate::queue::Group;

/// Size of a record apart from its key, value and headers.
const RECORD_OVERHEAD_BYTES: usize = 64;
/// Larger keys and values cost more to copy than to allocate.
const PACKED_BYTES_MAX: usize = 4 << 10;

pub(crate) struct Sink {
    lanes: Lanes,
    topics: BTreeMap<String, (TopicName, u32)>,
    /// Bytes that are sent and not stored yet.
    in_flight: usize,
}

/// Describes the events of one change or piece.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Placement {
    pub(crate) part: Part,
    pub(crate) step: u64,
    /// Selects the partition of records without a key.
    pub(crate) number: u64,
    /// For events without a timestamp of their own.
    pub(crate) timestamp_ms: i64,
}

impl Sink {
    pub(crate) fn new(lanes: Lanes) -> Self {
        Self {
            lanes,
            topics: BTreeMap::new(),
            in_flight: 0,
        }
    }

    pub(crate) fn in_flight_bytes(&self) -> usize {
        self.in_flight
    }

    pub(crate) fn on_stored(&mut self, bytes: usize) {
        self.in_flight = self.in_flight.saturating_sub(bytes);
    }

    pub(crate) fn knows(&self, topic: &str) -> bool {
        self.topics.contains_key(topic)
    }

    pub(crate) fn topics(&self) -> Vec<TopicName> {
        self.topics
            .values()
            .map(|(topic, _)| topic.clone())
            .collect()
    }

    pub(crate) fn learn(&mut self, topic: TopicName, partitions: u32) {
        self.topics.insert(topic.to_string(), (topic, partitions));
    }

    /// Sends the events of one change or piece. The topics must be known. Returns the number of groups.
    pub(crate) fn send(&mut self, events: Vec<Event>, placement: Placement) -> u64 {
        let Placement {
            part,
            step,
            number,
            timestamp_ms,
        } = placement;
        let mut groups: Vec<((TopicName, PartitionIndex), Group)> = Vec::with_capacity(1);
        for event in events {
            let Some((topic, partitions)) = self.topics.get(&event.topic) else {
                continue;
            };
            let partition = match (&event.key, event.partition) {
                (_, Some(partition)) => PartitionIndex::new(partition % partitions),
                (Some(key), None) => partition_of_key(key, *partitions),
                (None, None) => PartitionIndex::new((number % u64::from(*partitions)) as u32),
            };
            let bytes = size(&event);
            self.in_flight += bytes;
            let timestamp = event.timestamp_ms.unwrap_or(timestamp_ms);
            let headers = event
                .headers
                .into_iter()
                .map(|(key, value)| Header { key, value });
            let record = ProducerRecord {
                topic: topic.clone(),
                partition: Some(partition),
                key: event.key,
                value: event.value,
                headers: headers.collect(),
                timestamp: Some(Timestamp::from_millis(timestamp)),
            };
            let mut known = groups.iter_mut();
            match known.find(|((name, index), _)| *index == partition && name == topic) {
                Some((_, group)) => {
                    group.bytes += bytes;
                    group.records.push(record);
                }
                None => {
                    let group = Group {
                        part,
                        records: vec![record],
                        step,
                        bytes,
                    };
                    groups.push(((topic.clone(), partition), group));
                }
            }
        }
        let count = groups.len() as u64;
        for (place, mut group) in groups {
            if group.records.len() > 1 {
                pack(&mut group.records);
            }
            self.lanes.send(place, group);
        }
        count
    }
}

/// Moves the small keys and values into one buffer. The allocator is slow with many blocks that another thread frees.
fn pack(records: &mut [ProducerRecord]) {
    let parts = records
        .iter_mut()
        .flat_map(|record| [&mut record.key, &mut record.value]);
    let is_small = |part: &&mut Bytes| part.len() <= PACKED_BYTES_MAX;
    let parts: Vec<_> = parts.flatten().filter(is_small).collect();
    let mut buffer = BytesMut::with_capacity(parts.iter().map(|part| part.len()).sum());
    for part in parts {
        buffer.extend_from_slice(part);
        *part = buffer.split().freeze();
    }
}

fn size(event: &Event) -> usize {
    let headers = event
        .headers
        .iter()
        .map(|(key, value)| key.len() + value.as_ref().map_or(0, |value| value.len()));
    let content = [&event.key, &event.value]
        .into_iter()
        .flatten()
        .map(|bytes| bytes.len());
    RECORD_OVERHEAD_BYTES + headers.sum::<usize>() + content.sum::<usize>()
}

/// Creates a topic unless it exists, with the rights of the connector's owner.
/// Only a topic whose records have keys can be compacted.
pub(crate) async fn open_topic(
    access: &TopicAccess,
    settings: &ConnectorSettings,
    name: &TopicName,
    has_keys: bool,
) -> Result<TopicDescription, CaptureError> {
    access.require_publish(name).await?;
    let admin = access.admin();
    let described = match admin.describe_topic(name).await {
        Err(error) if error.code() == ErrorCode::UnknownTopic => {
            let mut new = NewTopic::new(name.clone());
            if let Some(partitions) = settings.partitions {
                new = new.partitions(partitions);
            }
            if let Some(replication_factor) = settings.replication_factor {
                new = new.replication_factor(replication_factor);
            }
            if let Some(policy) = settings.cleanup_policy.filter(|_| has_keys) {
                new = new.config("cleanup_policy", policy);
            }
            match admin.create_topic(new).await {
                Err(error) if error.code() == ErrorCode::TopicExists => {
                    admin.describe_topic(name).await
                }
                created => created,
            }
        }
        described => described,
    };
    Ok(described?)
}
