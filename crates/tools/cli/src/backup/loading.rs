//! Reads the records and images of a recovery point, and sends them to a cluster.

use std::convert::Infallible;
use std::sync::Mutex;
use std::time::Duration;

use bytes::Bytes;
use flotilla_archive::{
    ArchiveStore, ArchivedBatch, Point, SavedPartition, SavedTopic, extents, read_extent,
};
use flotilla_client::internal::backups::{
    Backups, BeginRestoreResponse, IMAGE_PART_BYTES_MAX, ImagePart, LoadCoordinatorRequest,
    LoadPartitionRequest, PartitionCut,
};
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use tokio::time::sleep;

use super::progress::Progress;
use super::selection::Chosen;
use crate::error::CommandError;

/// Number of partitions that are loaded concurrently, and of the extents that each downloads in advance.
const PARTITIONS_MAX: usize = 8;
const EXTENTS_AHEAD: usize = 3;
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// A restore that has begun.
pub(super) struct Target<'a> {
    pub(super) backups: &'a Backups,
    pub(super) restore_id: u64,
    pub(super) begun: BeginRestoreResponse,
}

/// Without a target, it only verifies.
pub(super) struct Loader<'a, 'b> {
    pub(super) store: &'a ArchiveStore,
    pub(super) target: Option<&'a Target<'a>>,
    pub(super) progress: Mutex<&'a mut Progress<'b>>,
}

impl Loader<'_, '_> {
    pub(super) async fn load(&self, topics: &[Chosen<'_>]) -> Result<(), CommandError> {
        let mut partitions = Vec::new();
        for (nth, topic) in topics.iter().enumerate() {
            partitions.extend((0..topic.saved.partitions.len()).map(|index| (nth, index)));
        }
        let loads = stream::iter(partitions).map(|(nth, index)| {
            let hidden_topic = self
                .target
                .and_then(|target| target.begun.hidden_topics.get(nth))
                .cloned()
                .unwrap_or_default();
            let request = LoadPartitionRequest {
                hidden_topic,
                partition: index as u32,
                ..Default::default()
            };
            self.load_partition(&topics[nth], &topics[nth].saved.partitions[index], request)
        });
        tokio::select! {
            loaded = loads.buffer_unordered(PARTITIONS_MAX).try_collect().boxed() => loaded,
            never = self.report_waiting() => match never {},
        }
    }

    async fn report_waiting(&self) -> Infallible {
        let mut was_waiting = false;
        loop {
            sleep(POLL_INTERVAL).await;
            let failure = self.store.awaited_failure();
            if let Some(failure) = failure.as_ref().filter(|_| !was_waiting)
                && let Ok(mut progress) = self.progress.lock()
            {
                progress
                    .output
                    .note(format_args!("trying again, because {failure}"));
            }
            was_waiting = failure.is_some();
        }
    }

    async fn load_partition(
        &self,
        chosen: &Chosen<'_>,
        saved: &SavedPartition,
        mut request: LoadPartitionRequest,
    ) -> Result<(), CommandError> {
        let topic = chosen.saved;
        let mut end = PartitionCut {
            local_start: 0,
            ..saved.cut.clone().unwrap_or_default()
        };
        if self
            .target
            .is_some_and(|target| target.leaves_archived(chosen))
        {
            end.local_start = end.end_offset;
            self.count(
                topic,
                saved.index.iter().map(|entry| entry.record_count).sum(),
            );
        } else {
            let reads = extents(self.store, &saved.index)
                .map_ok(|extent| async move { read_extent(self.store, &extent).await });
            let mut reads = reads.try_buffered(EXTENTS_AHEAD).boxed();
            while let Some(batches) = reads.try_next().await? {
                let Some(next) = batches.last().map(|last| last.batch.end_offset().get()) else {
                    continue;
                };
                self.count(
                    topic,
                    batches
                        .iter()
                        .map(|one| one.records_from(end.log_start))
                        .sum(),
                );
                request.batches = batches
                    .into_iter()
                    .map(ArchivedBatch::into_message)
                    .collect();
                self.send(topic, &request).await?;
                request.from_offset = next;
            }
        }
        self.send(
            topic,
            &LoadPartitionRequest {
                batches: Vec::new(),
                end: Some(end),
                ..request
            },
        )
        .await
    }

    async fn send(
        &self,
        topic: &SavedTopic,
        request: &LoadPartitionRequest,
    ) -> Result<(), CommandError> {
        let Some(target) = self.target else {
            return Ok(());
        };
        let operation = format!("restore partition {}/{}", topic.name, request.partition);
        target
            .backups
            .call(request)
            .await
            .map(drop)
            .map_err(CommandError::cluster(operation))
    }

    fn count(&self, topic: &SavedTopic, records: u64) {
        if !topic.is_internal
            && let Ok(mut progress) = self.progress.lock()
        {
            progress.add(&topic.name, records as usize);
        }
    }
}

impl Target<'_> {
    /// Whether the records of a topic stay in the archive of the cluster.
    pub(super) fn leaves_archived(&self, topic: &Chosen<'_>) -> bool {
        // A node of release 0.2.0 names no topics.
        let is_adopted =
            self.begun.has_adopted_archive && !topic.saved.is_internal && !topic.saved.is_compacted;
        is_adopted || self.begun.archived_topics.contains(&topic.id)
    }

    pub(super) async fn load_coordinators(&self, point: &Point) -> Result<(), CommandError> {
        for (position, image) in point.coordinators.iter().enumerate() {
            for part in parts(image) {
                let request = LoadCoordinatorRequest {
                    restore_id: self.restore_id,
                    coordinator: position.to_string(),
                    part: Some(part),
                };
                self.backups
                    .call(&request)
                    .await
                    .map_err(CommandError::cluster("restore the groups"))?;
            }
        }
        Ok(())
    }
}

pub(super) fn parts(image: &Bytes) -> Vec<ImagePart> {
    let part = |start: usize| {
        let end = image.len().min(start + IMAGE_PART_BYTES_MAX);
        ImagePart {
            position: start as u64,
            bytes: image.slice(start..end),
            is_last: end == image.len(),
        }
    };
    (0..image.len())
        .step_by(IMAGE_PART_BYTES_MAX)
        .map(part)
        .collect()
}
