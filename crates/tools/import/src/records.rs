//! Reads the same offsets of a partition from both clusters, record by record.

use std::cmp::Ordering;
use std::collections::VecDeque;
use std::ops::Range;
use std::slice::from_ref;

use flotilla_batch::{Record, RecordBatch};
use flotilla_client::{
    Client, ErrorCode, FetchOptions, Offset, OffsetSpec, PartitionIndex, TopicName,
};
use tokio::sync::Semaphore;

use crate::comparison::Pair;
use crate::error::ImportError;
use crate::partition::Partition;
use crate::source::batches::{Committed, committed};
use crate::source::{
    Bound, FetchPosition, FetchedPartition, KafkaCode, Metadata, Source, SourceError, retry,
    take_partition,
};

const FETCH_BYTES_MAX: usize = 2 << 20;
const FETCH_RECORDS_MAX: usize = 10_000;
/// The first fetch is small, because a check of continuity needs only a few records.
const FIRST_FETCH_BYTES: usize = 32 << 10;

/// Each validation holds a decompressed batch, which can be a thousand times as large as its part of a response.
static VALIDATIONS: Semaphore = Semaphore::const_new(3);

pub(crate) struct Pairs<'a> {
    original: Original<'a>,
    copy: Stored<'a>,
}

/// The committed records in Kafka.
pub(crate) struct Original<'a> {
    source: &'a Source,
    /// `None` after the leader that it names has failed.
    metadata: Option<&'a Metadata>,
    partition: &'a Partition,
    /// The offsets that are wanted. The start follows the log start in Kafka.
    wanted: Range<u64>,
    next_fetch: u64,
    batches: VecDeque<RecordBatch>,
    records: VecDeque<Record>,
}

/// The records here.
pub(crate) struct Stored<'a> {
    client: &'a Client,
    topic: TopicName,
    partition: &'a Partition,
    unread: Range<u64>,
    /// The log start, if it has overtaken this reader.
    deleted_end: Option<Offset>,
    records: VecDeque<Record>,
}

impl<'a> Pairs<'a> {
    pub(crate) const fn new(original: Original<'a>, copy: Stored<'a>) -> Self {
        Self { original, copy }
    }

    /// In the order of offsets. Records that either side has deleted meanwhile are left out.
    pub(crate) async fn next(&mut self) -> Result<Option<Pair>, ImportError> {
        loop {
            let order = match (self.original.peek().await?, self.copy.peek().await?) {
                (None, None) => return Ok(None),
                (Some(_), None) => Ordering::Less,
                (None, Some(_)) => Ordering::Greater,
                (Some(original), Some(copy)) => original.cmp(&copy),
            };
            let original = self.original.records.pop_front_if(|_| order.is_le());
            let copy = self.copy.records.pop_front_if(|_| order.is_ge());
            match (original, copy) {
                (Some(original), Some(copy)) => return Ok(Some(Pair::Both(original, copy))),
                (Some(original), None)
                    if self
                        .copy
                        .deleted_end
                        .is_some_and(|end| original.offset < end) => {}
                (Some(original), None) => return Ok(Some(Pair::OnlyInKafka(original))),
                (None, Some(copy)) if copy.offset.get() >= self.original.wanted.start => {
                    return Ok(Some(Pair::OnlyHere(copy)));
                }
                (None, _) => {}
            }
        }
    }
}

impl<'a> Original<'a> {
    pub(crate) const fn new(
        source: &'a Source,
        metadata: &'a Metadata,
        partition: &'a Partition,
        wanted: Range<u64>,
    ) -> Self {
        Self {
            source,
            metadata: Some(metadata),
            partition,
            next_fetch: wanted.start,
            wanted,
            batches: VecDeque::new(),
            records: VecDeque::new(),
        }
    }

    /// The offset of the next record.
    async fn peek(&mut self) -> Result<Option<Offset>, ImportError> {
        while self.records.is_empty() {
            if let Some(batch) = self.batches.pop_front() {
                let mut records = batch.records().map_err(|error| ImportError::BadBatch {
                    partition: self.partition.clone(),
                    offset: batch.base_offset().get(),
                    error,
                })?;
                records.retain(|record| self.wanted.contains(&record.offset.get()));
                self.records = records.into();
            } else if self.next_fetch < self.wanted.end {
                Box::pin(self.read()).await?;
            } else {
                break;
            }
        }
        Ok(self.records.front().map(|record| record.offset))
    }

    async fn read(&mut self) -> Result<(), ImportError> {
        let offset = self.next_fetch;
        let fetched = match self.fetch().await {
            Err(error) if error.code() == Some(KafkaCode::OFFSET_OUT_OF_RANGE) => {
                let start = retry(|| self.log_start()).await?;
                if start <= offset {
                    return Err(error.into());
                }
                self.wanted.start = start;
                self.next_fetch = start;
                return Ok(());
            }
            fetched => fetched?,
        };
        let committed = select(self.partition, fetched, offset).await?;
        if committed.next_offset == offset {
            return Err(ImportError::Stalled {
                cluster: "Kafka",
                partition: self.partition.clone(),
                offset,
            });
        }
        self.next_fetch = committed.next_offset;
        self.batches = committed.batches.into();
        Ok(())
    }

    async fn fetch(&mut self) -> Result<FetchedPartition, SourceError> {
        if let Some(metadata) = self.metadata {
            match self.fetch_from_leader(metadata).await {
                Err(error) if error.is_transient() => self.metadata = None,
                done => return done,
            }
        }
        let topics = from_ref(&self.partition.topic);
        retry(|| async {
            let metadata = self.source.metadata(Some(topics)).await?;
            self.fetch_from_leader(&metadata).await
        })
        .await
    }

    async fn fetch_from_leader(
        &self,
        metadata: &Metadata,
    ) -> Result<FetchedPartition, SourceError> {
        let leader = metadata.leader(self.partition)?;
        let position = FetchPosition {
            partition: self.partition.clone(),
            offset: self.next_fetch,
            leader_epoch: leader.epoch,
        };
        let is_first = self.next_fetch == self.wanted.start;
        let bytes_max = if is_first {
            FIRST_FETCH_BYTES
        } else {
            FETCH_BYTES_MAX
        };
        let mut response = self
            .source
            .fetch(leader.address, &[position], bytes_max)
            .await?;
        take_partition(&mut response, self.partition)
    }

    async fn log_start(&self) -> Result<u64, SourceError> {
        let metadata = self
            .source
            .metadata(Some(from_ref(&self.partition.topic)))
            .await?;
        let starts = self
            .source
            .offsets(&metadata, from_ref(self.partition), Bound::Start)
            .await?;
        Ok(starts[self.partition])
    }
}

impl<'a> Stored<'a> {
    /// `topic` is the name here, which may be the hidden one.
    pub(crate) const fn new(
        client: &'a Client,
        topic: TopicName,
        partition: &'a Partition,
        wanted: Range<u64>,
    ) -> Self {
        Self {
            client,
            topic,
            partition,
            unread: wanted,
            deleted_end: None,
            records: VecDeque::new(),
        }
    }

    pub(crate) async fn next(&mut self) -> Result<Option<Record>, ImportError> {
        self.peek().await?;
        Ok(self.records.pop_front())
    }

    async fn peek(&mut self) -> Result<Option<Offset>, ImportError> {
        while self.records.is_empty() && !self.unread.is_empty() {
            Box::pin(self.read()).await?;
        }
        Ok(self.records.front().map(|record| record.offset))
    }

    async fn read(&mut self) -> Result<(), ImportError> {
        let offset = self.unread.start;
        let start = OffsetSpec::Offset(Offset::new(offset));
        let mut options = FetchOptions::new(
            self.topic.clone(),
            PartitionIndex::new(self.partition.index),
            start,
        );
        options.records_max = FETCH_RECORDS_MAX;
        let operation = format!("read partition {} at offset {offset}", self.partition);
        let fetched = match self.client.fetch(options.clone()).await {
            Err(error) if error.code() == ErrorCode::OffsetOutOfRange => {
                options.start = OffsetSpec::Earliest;
                let earliest = self.client.fetch(options).await;
                let earliest = earliest.map_err(ImportError::cluster(&operation))?;
                if earliest.start.get() <= offset {
                    return Err(ImportError::cluster(operation)(error));
                }
                self.deleted_end = Some(earliest.start);
                earliest
            }
            fetched => fetched.map_err(ImportError::cluster(operation))?,
        };
        if fetched.next.get() <= offset {
            return Err(ImportError::Stalled {
                cluster: "this cluster",
                partition: self.partition.clone(),
                offset,
            });
        }
        let wanted = fetched
            .records
            .into_iter()
            .filter(|record| self.unread.contains(&record.offset.get()));
        let records = wanted.map(|record| Record {
            offset: record.offset,
            timestamp: record.timestamp,
            key: record.key,
            value: record.value,
            headers: record.headers,
        });
        self.records = records.collect();
        self.unread.start = fetched.next.get();
        Ok(())
    }
}

/// The committed batches of a fetch at `offset`. They are decompressed to validate them, which takes time.
pub(crate) async fn select(
    partition: &Partition,
    fetched: FetchedPartition,
    offset: u64,
) -> Result<Committed, ImportError> {
    let _permit = VALIDATIONS.acquire().await;
    let selected = tokio::task::spawn_blocking(move || committed(&fetched, offset)).await;
    selected
        .expect("invariant: reading batches does not panic")
        .map_err(|bad| ImportError::BadBatch {
            partition: partition.clone(),
            offset: bad.offset,
            error: bad.error,
        })
}
