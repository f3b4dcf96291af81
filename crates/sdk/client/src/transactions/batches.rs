//! The records of an open transaction that are not sent yet.

use std::collections::BTreeMap;

use bytes::Bytes;
use flotilla_batch::limits::BATCH_RECORDS_MAX;
use flotilla_batch::{BatchBuilder, BatchProducer, Compression};
use flotilla_protocol::limits::PACKED_BATCH_BYTES_MAX;
use flotilla_protocol::v1;
use flotilla_protocol::v1::produce_request::Payload;
use flotilla_types::limits::PRODUCE_TIMEOUT_MS_MAX;
use flotilla_types::{PartitionIndex, ProducerEpoch, ProducerId, Sequence, Timestamp, TopicName};
use futures::future::BoxFuture;
use futures::future::try_join_all;

use super::RESPONSE_TIMEOUT;
use crate::core::{Call, Core, Repeat};
use crate::{ClientError, PartitionName, ProducerRecord, Publication};

/// Above this size, the records of all partitions are sent, in bytes.
const BUFFER_BYTES: usize = 8 << 20;
/// Number of batches that are sent concurrently.
const BATCHES_IN_FLIGHT_MAX: usize = 64;

/// A partition has at most one batch in flight, so a retry keeps the order.
#[derive(Default)]
pub(super) struct Batches {
    unsent: BTreeMap<PartitionName, BatchBuilder>,
    unsent_bytes: usize,
    /// They start at 0, because each transaction has an epoch of its own.
    next_sequences: BTreeMap<PartitionName, Sequence>,
    /// The records of a transaction that have no key go to one partition of their topic.
    keyless: BTreeMap<TopicName, PartitionIndex>,
}

impl Batches {
    pub(super) fn place_keyless(
        &mut self,
        topic: &TopicName,
        any: PartitionIndex,
    ) -> PartitionIndex {
        *self.keyless.entry(topic.clone()).or_insert(any)
    }

    /// Whether the record can be added before the others are sent.
    pub(super) fn has_room(&self, name: &PartitionName, publication: &Publication) -> bool {
        let fits = |batch: &BatchBuilder| {
            (batch.record_count() as usize) < BATCH_RECORDS_MAX
                && batch.estimated_bytes() + publication.packed_bytes() < PACKED_BATCH_BYTES_MAX
        };
        self.unsent_bytes < BUFFER_BYTES && self.unsent.get(name).is_none_or(fits)
    }

    pub(super) fn push(
        &mut self,
        name: PartitionName,
        record: &ProducerRecord,
        now: Timestamp,
    ) -> Result<(), ClientError> {
        let batch = self.unsent.entry(name);
        let batch = batch.or_insert_with(|| BatchBuilder::new(Compression::None));
        let timestamp = record.timestamp.unwrap_or(now);
        let (key, value) = (record.key.as_deref(), record.value.as_deref());
        batch.push(timestamp, key, value, &record.headers)?;
        self.unsent_bytes += record.bytes();
        Ok(())
    }

    /// Sends all records, and waits until they are stored. After an error, the transaction is incomplete.
    pub(super) fn flush<'a>(
        &'a mut self,
        core: &'a Core,
        id: &'a str,
        producer: v1::TransactionalProducer,
    ) -> BoxFuture<'a, Result<(), ClientError>> {
        Box::pin(async move {
            let epoch =
                u16::try_from(producer.epoch).map_err(|_| ClientError::missing("an epoch"))?;
            self.unsent_bytes = 0;
            while !self.unsent.is_empty() {
                let mut sends = Vec::new();
                while sends.len() < BATCHES_IN_FLIGHT_MAX {
                    let Some((name, builder)) = self.unsent.pop_first() else {
                        break;
                    };
                    let next = self.next_sequences.get(&name).copied();
                    let base_sequence = next.unwrap_or_else(|| Sequence::new(0));
                    let next = base_sequence.advance(builder.record_count());
                    self.next_sequences.insert(name.clone(), next);
                    let batch = builder.build_transactional(BatchProducer {
                        id: ProducerId::new(producer.id),
                        epoch: ProducerEpoch::new(epoch),
                        base_sequence,
                    })?;
                    sends.push(Box::pin(send(core, id, name, batch.into_bytes())));
                }
                try_join_all(sends).await?;
            }
            Ok(())
        })
    }
}

async fn send(core: &Core, id: &str, name: PartitionName, batch: Bytes) -> Result<(), ClientError> {
    let call = Call::per_attempt(|timeout| v1::ProduceRequest {
        topic: name.topic.to_string(),
        partition: Some(name.partition.get()),
        timeout_ms: timeout.as_millis().clamp(1, PRODUCE_TIMEOUT_MS_MAX.into()) as u32,
        transactional_id: Some(id.to_owned()),
        joins_transaction: true,
        payload: Some(Payload::Batch(batch.clone())),
        ..v1::ProduceRequest::default()
    });
    core.call_slow(RESPONSE_TIMEOUT, Repeat::Always, call)
        .await?;
    Ok(())
}
