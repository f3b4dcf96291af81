//! Reads the topic of a table.

use std::time::Duration;

use flotilla_client::internal::{BatchOwners, fetch_with_owners};
use flotilla_client::{
    Client, ClientError, ConsumerRecord, ErrorCode, FetchOptions, FetchedRecords, Offset,
    OffsetSpec, PartitionIndex, TopicName,
};
use flotilla_net::memory::{Lease, budget};
use flotilla_worker::spawn_child;
use tokio_util::task::AbortOnDropHandle;

use super::events::RecordDecoder;
use crate::error::CaptureError;

const FETCH_BYTES: usize = 2 << 20;
const FETCH_RECORDS_MAX: usize = 10_000;
/// A follower can be a moment behind.
const FETCH_WAIT: Duration = Duration::from_millis(200);
/// Number of responses without progress after which the end of a partition is taken to be gone.
const STALLS_MAX: u32 = 150;

type Fetch = AbortOnDropHandle<Result<((FetchedRecords, BatchOwners), Lease), ClientError>>;

/// Reads the partitions one after the other, and can continue when they have grown.
pub(super) struct TopicReader {
    client: Client,
    topic: TopicName,
    /// For each partition, the next offset to read.
    next: Vec<u64>,
    /// For each partition, the first offset that it had when it was last read.
    log_start: Vec<u64>,
}

impl TopicReader {
    /// Starts at the given offsets. The other partitions are read from their beginning.
    pub(super) fn new(client: Client, topic: TopicName, next: Vec<u64>) -> Self {
        Self {
            client,
            topic,
            next,
            log_start: Vec::new(),
        }
    }

    pub(super) fn log_start(&self) -> &[u64] {
        &self.log_start
    }

    /// Reads at least all records that the topic has now.
    pub(super) async fn read(
        &mut self,
        decoder: &mut RecordDecoder,
        mut take: impl FnMut(&[ConsumerRecord], &BatchOwners) -> Result<(), CaptureError>,
    ) -> Result<(), CaptureError> {
        let ends = offsets(&self.client, &self.topic, OffsetSpec::Latest).await?;
        let is_shorter = |(end, next): (&u64, &u64)| end < next;
        if ends.len() < self.next.len() || ends.iter().zip(&self.next).any(is_shorter) {
            let topic = &self.topic;
            return Err(CaptureError::Transient(format!(
                "topic {topic} was deleted meanwhile"
            )));
        }
        self.next.resize(ends.len(), 0);
        self.log_start.resize(ends.len(), 0);
        for (partition, end) in ends.into_iter().enumerate() {
            // Compaction can have removed a record in favour of one that was written after `end`.
            let end = self
                .read_partition(partition, end, decoder, &mut take)
                .await?;
            self.read_partition(partition, end, decoder, &mut take)
                .await?;
        }
        Ok(())
    }

    /// Returns the end of the partition at the time of the last response.
    async fn read_partition(
        &mut self,
        partition: usize,
        end: u64,
        decoder: &mut RecordDecoder,
        take: &mut impl FnMut(&[ConsumerRecord], &BatchOwners) -> Result<(), CaptureError>,
    ) -> Result<u64, CaptureError> {
        let (mut high_watermark, mut ahead, mut stalls) = (end, None, 0);
        while self.next[partition] < end {
            let fetch = ahead.take().unwrap_or_else(|| self.fetch(partition));
            let fetched = fetch
                .await
                .map_err(|error| CaptureError::Transient(error.to_string()))?;
            let ((fetched, owners), _memory) = fetched?;
            self.log_start[partition] = self.log_start[partition].max(fetched.log_start.get());
            stalls += u32::from(fetched.next.get() <= self.next[partition]);
            if stalls > STALLS_MAX {
                let topic = &self.topic;
                return Err(CaptureError::Transient(format!(
                    "{topic}/{partition} has lost records while it was read"
                )));
            }
            self.next[partition] = fetched.next.get();
            high_watermark = fetched.high_watermark.get();
            ahead = (self.next[partition] < end).then(|| self.fetch(partition));
            // JSON can be much larger than its Avro, so only some of the records are decoded at a time.
            let mut decoded = Vec::new();
            let mut bytes = 0;
            for mut record in fetched.records {
                decoder.decode(&mut record).await?;
                let parts = [&record.key, &record.value].into_iter().flatten();
                bytes += parts.map(|part| part.len()).sum::<usize>();
                decoded.push(record);
                if bytes >= FETCH_BYTES {
                    take(&decoded, &owners)?;
                    decoded.clear();
                    bytes = 0;
                }
            }
            take(&decoded, &owners)?;
        }
        Ok(high_watermark)
    }

    fn fetch(&self, partition: usize) -> Fetch {
        let start = OffsetSpec::Offset(Offset::new(self.next[partition]));
        let mut options = FetchOptions::new(
            self.topic.clone(),
            PartitionIndex::new(partition as u32),
            start,
        );
        options.bytes_max = FETCH_BYTES;
        options.records_max = FETCH_RECORDS_MAX;
        options.wait = FETCH_WAIT;
        let client = self.client.clone();
        spawn_child(async move {
            let memory = budget().connectors.charge(FETCH_BYTES, None);
            let fetched = match fetch_with_owners(&client, options.clone()).await {
                Err(error) if error.code() == ErrorCode::OffsetOutOfRange => {
                    options.start = OffsetSpec::Earliest;
                    fetch_with_owners(&client, options).await
                }
                fetched => fetched,
            };
            Ok((fetched?, memory))
        })
    }
}

/// One offset for each partition. Empty if the topic does not exist.
pub(super) async fn offsets(
    client: &Client,
    topic: &TopicName,
    spec: OffsetSpec,
) -> Result<Vec<u64>, CaptureError> {
    let mut listed = match client.admin().list_offsets(topic, &[], spec).await {
        Err(error) if error.code() == ErrorCode::UnknownTopic => return Ok(Vec::new()),
        listed => listed?,
    };
    listed.sort_by_key(|one| one.partition);
    let offsets = listed.into_iter().map(|one| Ok(one.offset?.get()));
    offsets.collect()
}
