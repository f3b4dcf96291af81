//! Reads records of all partitions of a topic, one partition after the other.

use std::time::Duration;

use flotilla_client::{
    Client, ConsumerConfig, ConsumerRecord, FetchOptions, FetchedRecords, Offset, OffsetSpec,
    PartitionIndex, StaleReads, TopicName,
};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::memory::spare_room;
use super::positions::Positions;
use super::reachable;
use crate::problem::Problem;

/// The partition to which an offset applies if no partition is given.
pub(super) const FIRST: PartitionIndex = PartitionIndex::new(0);
/// Prefetch limit while waiting for a first record.
const WAITING_BYTES: usize = 64 << 10;

/// The state of a read request.
struct Reading<'a> {
    client: &'a Client,
    topic: TopicName,
    positions: Positions,
    records: Vec<ConsumerRecord>,
    records_left: usize,
    bytes_left: usize,
}

/// Reads from a position in all partitions. Waits for a first record until `closing` is cancelled. The returned offsets
/// are those of the first partition; the returned positions are the next offsets of all partitions.
pub(crate) async fn fetch(
    closing: &CancellationToken,
    client: &Client,
    options: FetchOptions,
    seen: Option<Positions>,
) -> Result<(FetchedRecords, Positions), Problem> {
    let earlier = seen.clone().unwrap_or_default();
    let mut reading = Reading {
        client,
        topic: options.topic.clone(),
        positions: begin(client, &options, seen).await?,
        records: Vec::new(),
        records_left: options.records_max,
        bytes_left: options.bytes_max,
    };
    // The response needs the offsets of the first partition even if it has no records.
    let mut first = if reading.positions.0.contains_key(&FIRST) {
        reading.read_some(FIRST).await?
    } else {
        FetchedRecords {
            records: Vec::new(),
            start: Offset::ZERO,
            next: Offset::ZERO,
            log_start: Offset::ZERO,
            high_watermark: Offset::ZERO,
        }
    };
    reading.read().await?;
    if reading.records.is_empty() && !options.wait.is_zero() {
        let waited = closing.run_until_cancelled(reading.wait(options.wait));
        waited.await.transpose()?;
        reading.read().await?;
    }
    if StaleReads::so_far().is_some_and(|missing| missing.is_incomplete) {
        // The reader continues in these partitions when they are back.
        for (partition, offset) in earlier.0 {
            reading.positions.0.entry(partition).or_insert(offset);
        }
    }
    first.next = reading
        .positions
        .0
        .get(&FIRST)
        .copied()
        .unwrap_or(Offset::ZERO);
    first.records = reading.records;
    Ok((first, reading.positions))
}

/// The start offsets of all partitions. A partition that was added since the last response is read from its first
/// record.
async fn begin(
    client: &Client,
    options: &FetchOptions,
    seen: Option<Positions>,
) -> Result<Positions, Problem> {
    let admin = client.admin();
    let listed = reachable::list_offsets(&admin, &options.topic, &[], options.start);
    let mut positions = Positions::default();
    for listed in listed.await? {
        let seen = seen.as_ref().and_then(|seen| seen.0.get(&listed.partition));
        let start = match seen {
            Some(offset) => *offset,
            None => listed.offset?,
        };
        positions.0.insert(listed.partition, start);
    }
    Ok(positions)
}

impl Reading<'_> {
    /// Reads the existing records, up to the limits.
    async fn read(&mut self) -> Result<(), Problem> {
        let admin = self.client.admin();
        let ends = reachable::list_offsets(&admin, &self.topic, &[], OffsetSpec::Latest);
        for listed in ends.await? {
            let (partition, end) = (listed.partition, listed.offset?);
            while self.records_left > 0
                && self.bytes_left > 0
                && self.positions.0.get(&partition) < Some(&end)
            {
                // The request ends with what it has, instead of waiting for memory.
                let held = spare_room(&self.records);
                if held.is_none() && !self.records.is_empty() {
                    return Ok(());
                }
                let count = self.records.len();
                self.read_some(partition).await?;
                if self.records.len() == count {
                    break;
                }
            }
        }
        Ok(())
    }

    /// Reads records of one partition. The returned value does not contain the records.
    async fn read_some(&mut self, partition: PartitionIndex) -> Result<FetchedRecords, Problem> {
        let start = self.positions.0.get(&partition).copied();
        let start = OffsetSpec::Offset(start.unwrap_or(Offset::ZERO));
        let fetched = self.client.fetch(FetchOptions {
            records_max: self.records_left,
            bytes_max: self.bytes_left,
            ..FetchOptions::new(self.topic.clone(), partition, start)
        });
        let mut fetched = fetched.await?;
        self.positions.0.insert(partition, fetched.next);
        let records = std::mem::take(&mut fetched.records);
        self.records_left = self.records_left.saturating_sub(records.len());
        let bytes: usize = records.iter().map(record_bytes).sum();
        self.bytes_left = self.bytes_left.saturating_sub(bytes);
        self.records.extend(records.into_iter().map(detached));
        Ok(fetched)
    }

    /// Waits until a partition has a record at or after its position.
    async fn wait(&self, wait: Duration) -> Result<(), Problem> {
        let mut consumer = self.client.consumer(ConsumerConfig {
            prefetch_bytes: WAITING_BYTES,
            fetch_bytes: WAITING_BYTES,
            ..ConsumerConfig::default()
        })?;
        for (partition, offset) in &self.positions.0 {
            consumer.assign(&self.topic, *partition, OffsetSpec::Offset(*offset));
        }
        match timeout(wait, consumer.poll(1)).await {
            Ok(polled) => polled.map(drop).map_err(Problem::from),
            Err(_) => Ok(()),
        }
    }
}

/// A record is a slice of its decompressed batch, and would keep all of it in memory.
fn detached(mut record: ConsumerRecord) -> ConsumerRecord {
    let headers = record.headers.iter_mut().map(|header| &mut header.value);
    for bytes in headers
        .chain([&mut record.key, &mut record.value])
        .flatten()
    {
        *bytes = bytes::Bytes::copy_from_slice(bytes);
    }
    record
}

pub(crate) fn record_bytes(record: &ConsumerRecord) -> usize {
    let length = |bytes: &Option<bytes::Bytes>| bytes.as_ref().map_or(0, bytes::Bytes::len);
    let headers = record
        .headers
        .iter()
        .map(|header| header.key.len() + length(&header.value));
    length(&record.key) + length(&record.value) + headers.sum::<usize>()
}
