//! A cluster with one topic. Records that have left its disks can only be read from the archive.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::BytesMut;
use flotilla_batch::{BatchBuilder, Compression, RecordBatch};
use flotilla_protocol::v1;
use flotilla_types::{LeaderEpoch, Offset, PartitionId, PartitionIndex, Timestamp, TopicId};
use futures::future::BoxFuture;
use futures::{StreamExt, TryStreamExt};

use crate::index::read_extents;
use crate::points::{self, Owner, Successor};
use crate::{
    ArchiveError, ArchiveStore, ArchivedBatch, Point, Reader, Source, Writer, WriterConfig,
};

pub(super) const RETENTION_MS: i64 = 20_000;
pub(super) const CONFIG: WriterConfig = WriterConfig {
    interval: Some(Duration::from_secs(1)),
    retention: Duration::from_millis(RETENTION_MS as u64),
    memory_bytes: 12_000,
    is_selection: false,
    id: Some(1),
};

#[derive(Clone)]
pub(super) struct Cluster {
    pub(super) store: ArchiveStore,
    pub(super) origin: u64,
    pub(super) recovery: u32,
    pub(super) writers: Vec<u64>,
    pub(super) own_point: u64,
    pub(super) last_point: u64,
    pub(super) now_ms: i64,
    pub(super) logs: [Log; 3],
}

#[derive(Clone, Default)]
pub(super) struct Log {
    /// Each with its producer while its transaction is open.
    pub(super) batches: Vec<(ArchivedBatch, Option<u64>)>,
    pub(super) cut: v1::PartitionCut,
}

pub(super) fn partition(index: usize) -> PartitionId {
    PartitionId {
        topic: TopicId::new(7),
        index: PartitionIndex::new(index as u32),
    }
}

impl Cluster {
    pub(super) fn new(store: &ArchiveStore) -> Self {
        Self {
            store: store.clone(),
            origin: 1,
            recovery: 0,
            writers: vec![1],
            own_point: 0,
            last_point: 0,
            now_ms: 0,
            logs: Default::default(),
        }
    }

    pub(super) fn owner(&self) -> Owner {
        Owner {
            origin: self.origin,
            recovery: self.recovery,
            writers: self.writers.clone(),
            own_point: self.own_point,
            last_point: self.last_point.max(self.own_point),
            may_lack_writers: false,
        }
    }

    pub(super) fn successor(&self) -> Successor {
        Successor {
            origin: self.origin + 1,
            now_ms: self.now_ms + 200,
            retention: CONFIG.retention,
        }
    }

    pub(super) async fn open_writer(&self) -> Result<Writer, ArchiveError> {
        let head = points::head(&self.store, 0).await?;
        Writer::open(self.store.clone(), CONFIG, head, &self.cut()).await
    }

    pub(super) fn cut(&self) -> v1::Cut {
        let partitions = self.logs.iter().map(|log| {
            let local_start = log.cut.local_start.max(log.cut.log_start);
            v1::PartitionCut {
                local_start,
                local_bytes: (log.cut.end_offset - local_start) * 50,
                ..log.cut.clone()
            }
        });
        v1::Cut {
            origin: self.origin,
            recovery: self.recovery,
            taken_at_ms: self.now_ms,
            metadata: "metadata".into(),
            topics: vec![v1::TopicCut {
                id: 7,
                name: "orders".into(),
                partitions: partitions.collect(),
                ..Default::default()
            }],
            ..Default::default()
        }
    }

    pub(super) fn committed(&self) -> Vec<Vec<ArchivedBatch>> {
        self.logs
            .iter()
            .map(|log| log.committed(log.cut.log_start, log.cut.end_offset))
            .collect()
    }
}

impl Log {
    pub(super) fn append(&mut self, now_ms: i64, producer: Option<u64>) {
        let (appended_at, mut builder, mut bytes) = (
            Timestamp::from_millis(now_ms),
            BatchBuilder::new(Compression::None),
            BytesMut::new(),
        );
        for _ in 0..2 {
            builder
                .push(appended_at, None, Some(&now_ms.to_be_bytes()), &[])
                .unwrap();
        }
        builder.build(None).unwrap().stamp_into(
            Offset::new(self.cut.end_offset),
            LeaderEpoch::new(1),
            &mut bytes,
        );
        self.batches.push((
            ArchivedBatch {
                appended_at,
                batch: RecordBatch::parse(bytes.freeze()).unwrap(),
            },
            producer,
        ));
        if let Some(producer) = producer {
            self.cut
                .open_transactions
                .entry(producer)
                .or_insert(self.cut.end_offset);
        }
        self.cut.end_offset += 2;
    }

    pub(super) fn end_transaction(&mut self, producer: u64, commits: bool) {
        self.cut.open_transactions.remove(&producer);
        self.batches
            .retain_mut(|(_, open)| open.take_if(|open| *open == producer).is_none() || commits);
    }

    pub(super) fn abort_all(&mut self) {
        self.cut.open_transactions = BTreeMap::new();
        self.batches.retain(|(_, open)| open.is_none());
    }

    pub(super) fn committed(&self, start: u64, end: u64) -> Vec<ArchivedBatch> {
        let ended = self
            .batches
            .iter()
            .filter(|(_, open)| open.is_none())
            .map(|(one, _)| one.clone());
        ended
            .filter(|one| {
                one.batch.end_offset().get() > start && one.batch.base_offset().get() < end
            })
            .collect()
    }
}

impl Source for Cluster {
    fn read(
        &self,
        request: v1::ReadStoredRequest,
    ) -> BoxFuture<'_, Result<v1::ReadStoredResponse, ArchiveError>> {
        Box::pin(async move {
            let (index, offset) = (request.partition as usize, request.offset);
            let (log, end) = (
                &self.logs[index],
                request.end_offset.min(offset / 2 * 2 + 4),
            );
            let (batches, next_offset) = if offset < log.cut.local_start {
                let reader = Reader::new(self.store.clone(), 10_000);
                reader
                    .read(
                        &self.owner(),
                        partition(index),
                        offset..log.cut.local_start,
                        1,
                    )
                    .await
                    .map_err(|error| ArchiveError::Source(error.to_string()))?
            } else {
                (log.committed(offset, end), end)
            };
            let batches = batches
                .into_iter()
                .map(ArchivedBatch::into_message)
                .collect();
            Ok(v1::ReadStoredResponse {
                batches,
                next_offset,
                log_start: log.cut.log_start,
                cleaned_to: 0,
                is_damaged: false,
            })
        })
    }
}

/// The batches of each partition, as a restore reads them.
pub(super) async fn restored(
    store: &ArchiveStore,
    point: &Point,
) -> Result<Vec<Vec<ArchivedBatch>>, ArchiveError> {
    assert_eq!(
        crate::read_blob(store, point.metadata.as_ref().unwrap()).await?,
        "metadata"
    );
    let mut all = Vec::new();
    for saved in &point.topics[&7].partitions {
        let batches = read_extents(store, &saved.index, |_| true).map(|(_, batches)| batches);
        all.push(batches.try_concat().await?);
    }
    Ok(all)
}
