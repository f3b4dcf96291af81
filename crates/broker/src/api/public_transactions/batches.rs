//! Packs the records of a commit into the batches of their partitions.

use std::collections::BTreeMap;

use bytes::Bytes;
use flotilla_batch::{BatchBuilder, BatchProducer, Compression, Header};
use flotilla_protocol::limits::PACKED_BATCH_BYTES_MAX;
use flotilla_protocol::{ApiError, v1};
use flotilla_types::{PartitionIndex, Timestamp, TopicName, partition_of_key};

use crate::api::records::{check_record_bytes, record_bytes};
use crate::core::node::Node;

/// Maximum overhead of a record, and of each of its headers, in a batch, in bytes.
const RECORD_OVERHEAD_BYTES: usize = 36;
const HEADER_OVERHEAD_BYTES: usize = 10;

/// The records for one partition, each with its position in the request.
pub(super) struct PartitionRecords {
    pub(super) topic: TopicName,
    pub(super) partition: PartitionIndex,
    records: Vec<(usize, v1::Record)>,
}

pub(super) struct PackedBatch {
    pub(super) bytes: Bytes,
    /// The positions of its records in the request.
    pub(super) positions: Vec<usize>,
}

/// Chooses the partition of each record. Records without a key get the same partition in every attempt.
pub(super) async fn by_partition(
    node: &Node,
    id: &str,
    records: Vec<v1::AddressedRecord>,
) -> Result<Vec<PartitionRecords>, ApiError> {
    let mut partition_counts: BTreeMap<TopicName, u32> = BTreeMap::new();
    let mut placed: BTreeMap<(TopicName, PartitionIndex), Vec<(usize, v1::Record)>> =
        BTreeMap::new();
    for (position, addressed) in records.into_iter().enumerate() {
        let topic = TopicName::parse(&addressed.topic)?;
        let record = addressed.record.unwrap_or_default();
        let count = match partition_counts.get(&topic).copied() {
            Some(count) => count,
            None => {
                let count = Box::pin(node.partition_count(&topic)).await?;
                partition_counts.insert(topic.clone(), count);
                count
            }
        };
        let partition = match (addressed.partition, &record.key) {
            (Some(partition), _) => PartitionIndex::new(partition),
            (None, Some(key)) => partition_of_key(key, count),
            (None, None) => partition_of_key(id.as_bytes(), count),
        };
        let records = placed.entry((topic, partition)).or_default();
        records.push((position, record));
    }
    let mut all = Vec::new();
    for ((topic, partition), records) in placed {
        let located = Box::pin(node.locate(&topic, partition)).await?;
        // Otherwise the records before an oversized one would be written, and then aborted.
        for (_, record) in &records {
            if let Err(mut error) = check_record_bytes(record_bytes(record), &located.config) {
                error.message = format!("{topic}/{}: {}", partition.get(), error.message);
                return Err(error);
            }
        }
        all.push(PartitionRecords {
            topic,
            partition,
            records,
        });
    }
    Ok(all)
}

impl PartitionRecords {
    /// Every reader can receive these batches, unless one has a single record. `now` is the timestamp of records that have none.
    pub(super) fn pack(
        self,
        mut producer: BatchProducer,
        now: Timestamp,
    ) -> Result<Vec<PackedBatch>, ApiError> {
        let mut batches = Vec::new();
        let mut records = self.records.into_iter().peekable();
        while records.peek().is_some() {
            let mut builder = BatchBuilder::new(Compression::None);
            let mut positions = Vec::new();
            while let Some((position, record)) = records.next_if(|(_, next)| fits(&builder, next)) {
                let headers: Vec<Header> = record.headers.into_iter().map(Header::from).collect();
                let timestamp = record.timestamp_ms.map_or(now, Timestamp::from_millis);
                let (key, value) = (record.key.as_deref(), record.value.as_deref());
                builder.push(timestamp, key, value, &headers)?;
                positions.push(position);
            }
            let count = builder.record_count();
            let bytes = builder.build_transactional(producer)?.into_bytes();
            producer.base_sequence = producer.base_sequence.advance(count);
            batches.push(PackedBatch { bytes, positions });
        }
        Ok(batches)
    }
}

fn fits(builder: &BatchBuilder, record: &v1::Record) -> bool {
    let overhead = RECORD_OVERHEAD_BYTES + record.headers.len() * HEADER_OVERHEAD_BYTES;
    builder.record_count() == 0
        || builder.estimated_bytes() + overhead + record_bytes(record) < PACKED_BATCH_BYTES_MAX
}
