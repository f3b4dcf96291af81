//! Copies one partition, and proves that the source still continues what was copied.

use flotilla_client::Client;
use tokio::time::Instant;

use crate::comparison::Pair;
use crate::error::ImportError;
use crate::observer::Progress;
use crate::partition::Partition;
use crate::plan::settings;
use crate::records::{Original, Pairs, Stored, select};
use crate::source::{FetchedPartition, Metadata, Source};
use crate::state::{PartitionState, TopicState};
use crate::target::{Hidden, Target, topic_name};

/// So many offsets below the end of the copy are compared with the source.
const COMPARED_OFFSETS: u64 = 16;

pub(super) struct PartitionCopy {
    pub(super) partition: Partition,
    hidden_name: String,
    delete_retention_ms: Option<u64>,
    is_repartition_topic: bool,
    pub(super) batch_bytes_max: u64,
    pub(super) state: PartitionState,
    /// The leader epoch in Kafka for which continuity is proven. Only a new leader can have other records.
    pub(super) proven_epoch: Option<i32>,
    /// The last stable offset and the end at the last fetch.
    pub(super) stable_end: u64,
    pub(super) source_end: u64,
    /// The last stable offset at the first fetch.
    pub(super) goal: Option<u64>,
    /// When the position last moved, or was at the end.
    pub(super) advanced_at: Instant,
    pub(super) copied: Progress,
    pub(super) notes: Vec<String>,
}

/// The offsets of a partition in Kafka.
#[derive(Clone, Copy)]
pub(super) struct Extent {
    pub(super) start: u64,
    pub(super) end: u64,
}

impl PartitionCopy {
    pub(super) fn new(topic: &TopicState, partition: Partition, state: PartitionState) -> Self {
        Self {
            partition,
            hidden_name: topic.hidden_name.clone(),
            delete_retention_ms: topic.delete_retention_ms,
            is_repartition_topic: topic.is_repartition_topic(),
            batch_bytes_max: settings::limit(&topic.config, "max_record_bytes").unwrap_or(u64::MAX),
            state,
            proven_epoch: None,
            stable_end: 0,
            source_end: 0,
            goal: None,
            advanced_at: Instant::now(),
            copied: Progress::default(),
            notes: Vec::new(),
        }
    }

    /// Whether it has what was committed when this run first read the partition.
    pub(super) fn has_reached_goal(&self) -> bool {
        self.goal.is_some_and(|goal| self.state.position >= goal)
    }

    pub(super) const fn is_behind(&self) -> bool {
        self.state.position < self.stable_end
    }

    /// Finds the position from the end of the hidden partition, and compares the last records before it.
    pub(super) async fn prove_continuity(
        &mut self,
        source: &Source,
        metadata: &Metadata,
        target: &Target,
        extent: Extent,
        skips_deleted: bool,
    ) -> Result<(), ImportError> {
        let end = target.load(self.hidden(), 0, Vec::new()).await?;
        let mut position = match end {
            0 => extent.start,
            _ if end >= self.state.end => self.state.position.max(end),
            // The cluster has lost records since the file was written.
            _ => end,
        };
        let partition = self.partition.clone();
        if position > extent.end {
            return Err(ImportError::Truncated {
                partition,
                position,
                end: extent.end,
            });
        }
        if position < extent.start && !self.is_repartition_topic {
            if !skips_deleted {
                return Err(ImportError::Overtaken {
                    partition,
                    position,
                    start: extent.start,
                });
            }
            self.notes.push(format!(
                "warning: Kafka has deleted the offsets {position} to {} of partition {partition} before they were copied",
                extent.start - 1
            ));
        }
        position = position.max(extent.start);
        let start = end.saturating_sub(COMPARED_OFFSETS).max(extent.start);
        self.compare(source, metadata, &target.client, start, end, position)
            .await?;
        self.state.end = end;
        self.state.position = position;
        self.source_end = extent.end;
        Ok(())
    }

    async fn compare(
        &self,
        source: &Source,
        metadata: &Metadata,
        client: &Client,
        start: u64,
        end: u64,
        position: u64,
    ) -> Result<(), ImportError> {
        let mut pairs = Pairs::new(
            Original::new(source, metadata, &self.partition, start..position),
            Stored::new(
                client,
                topic_name(&self.hidden_name)?,
                &self.partition,
                start..end,
            ),
        );
        while let Some(pair) = pairs.next().await? {
            let offset = match pair {
                Pair::Both(original, copy) if original == copy => continue,
                Pair::OnlyHere(_) if self.delete_retention_ms.is_some() => continue,
                Pair::Both(record, _) | Pair::OnlyHere(record) | Pair::OnlyInKafka(record) => {
                    record.offset.get()
                }
            };
            return Err(ImportError::Diverged {
                partition: self.partition.clone(),
                offset,
            });
        }
        Ok(())
    }

    /// Stores the response to a fetch that was sent at this time.
    pub(super) async fn store(
        &mut self,
        target: &Target,
        fetched: FetchedPartition,
        sent_at_ms: i64,
    ) -> Result<(), ImportError> {
        self.stable_end = fetched.stable_end;
        self.source_end = fetched.end;
        self.goal.get_or_insert(fetched.stable_end);
        if self.state.end == 0 {
            self.state.in_step_at_ms = sent_at_ms;
        }
        if !fetched.records.is_empty() {
            self.store_batches(target, fetched).await?;
        }
        if !self.is_behind() {
            self.state.in_step_at_ms = sent_at_ms;
        }
        if self.state.position >= self.source_end {
            self.advanced_at = Instant::now();
        }
        Ok(())
    }

    async fn store_batches(
        &mut self,
        target: &Target,
        fetched: FetchedPartition,
    ) -> Result<(), ImportError> {
        let committed = select(&self.partition, fetched, self.state.position).await?;
        let behind_ms = u64::try_from(target.now_ms() - self.state.in_step_at_ms).unwrap_or(0);
        if let Some(retention_ms) = self.delete_retention_ms
            && committed.has_holes
            && self.state.end > 0
            && behind_ms > retention_ms
        {
            return Err(ImportError::MissedTombstones {
                partition: self.partition.clone(),
                offset: self.state.position,
                retention_ms,
            });
        }
        if let (Some(first), Some(last)) = (committed.batches.first(), committed.batches.last()) {
            let offset = first.base_offset().get();
            if offset < self.state.end {
                return Err(ImportError::Diverged {
                    partition: self.partition.clone(),
                    offset,
                });
            }
            let end = last.end_offset().get();
            let records: u64 = committed
                .batches
                .iter()
                .map(|batch| u64::from(batch.record_count()))
                .sum();
            let bytes: usize = committed.batches.iter().map(|batch| batch.len()).sum();
            target
                .load(self.hidden(), self.state.end, committed.batches)
                .await?;
            self.state.end = end;
            self.copied.records += records;
            self.copied.bytes += bytes as u64;
        }
        if committed.next_offset > self.state.position {
            self.state.position = committed.next_offset;
            self.advanced_at = Instant::now();
        }
        Ok(())
    }

    fn hidden(&self) -> Hidden<'_> {
        Hidden {
            name: &self.hidden_name,
            partition: &self.partition,
        }
    }
}
