//! Reads the records of a recovery point, and sends them to the hidden topics of a restore.

use bytes::Bytes;
use flotilla_protocol::limits::IMAGE_PART_BYTES_MAX;
use flotilla_protocol::v1::{ImagePart, LoadPartitionRequest, PartitionCut, RestoredTopic};
use flotilla_protocol::{InternalUse, schedule_progress_topic};
use flotilla_types::{PartitionId, PartitionIndex, TopicId};
use futures::future::BoxFuture;
use futures::{FutureExt, StreamExt, TryStreamExt, stream};

use crate::checks::damage_of;
use crate::index::read_extents;
use crate::{ArchiveError, ArchiveStore, ArchivedBatch, Damage, SavedTopic, saved_bytes};

/// Number of partitions that are loaded concurrently.
const PARTITIONS_MAX: usize = 8;

/// The cluster of a restore.
pub trait Target: Sync {
    type Error: From<ArchiveError> + Send;

    /// Returns the end of the partition.
    fn load<'a>(
        &'a self,
        topic: &'a SavedTopic,
        request: LoadPartitionRequest,
    ) -> BoxFuture<'a, Result<u64, Self::Error>>;

    /// These records are restored.
    fn count(&self, topic: &SavedTopic, records: u64);

    /// These records cannot be read. Returns whether the restore goes on without them.
    fn skip(&self, damage: Damage) -> bool;
}

/// What is to be done for one topic.
pub struct Load<'a> {
    /// Its ID in the point.
    pub id: u64,
    pub saved: &'a SavedTopic,
    pub hidden_topic: &'a str,
    /// Whether its records stay in the archive of the cluster.
    pub stays_archived: bool,
}

/// Each partition goes on where an earlier attempt has ended.
pub fn load_topics<'a, T: Target>(
    store: &'a ArchiveStore,
    target: &'a T,
    topics: &'a [Load<'a>],
) -> BoxFuture<'a, Result<(), T::Error>> {
    let mut loads = Vec::new();
    for topic in topics {
        let indexes = 0..topic.saved.partitions.len();
        loads.extend(indexes.map(|index| load_partition(store, target, topic, index)));
    }
    stream::iter(loads)
        .buffer_unordered(PARTITIONS_MAX)
        .try_collect()
        .boxed()
}

/// The topic as the request that begins a restore names it.
pub fn restored_topic(id: u64, name: &str, saved: &SavedTopic) -> RestoredTopic {
    let cuts = saved
        .partitions
        .iter()
        .filter_map(|partition| partition.cut.as_ref());
    RestoredTopic {
        id,
        name: name.to_owned(),
        end_offsets: cuts.map(|cut| cut.end_offset).collect(),
        bytes: saved.partitions.iter().map(saved_bytes).sum(),
    }
}

pub fn image_parts(image: &Bytes) -> Vec<ImagePart> {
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

async fn load_partition<T: Target>(
    store: &ArchiveStore,
    target: &T,
    topic: &Load<'_>,
    index: usize,
) -> Result<(), T::Error> {
    let saved = &topic.saved.partitions[index];
    let request = |from_offset| LoadPartitionRequest {
        hidden_topic: topic.hidden_topic.to_owned(),
        partition: index as u32,
        from_offset,
        ..LoadPartitionRequest::default()
    };
    let mut end = PartitionCut {
        local_start: 0,
        ..saved.cut.clone().unwrap_or_default()
    };
    let mut loaded_end = 0;
    if topic.stays_archived {
        end.local_start = end.end_offset;
        target.count(
            topic.saved,
            saved.index.iter().map(|entry| entry.record_count).sum(),
        );
    } else if !saved.index.is_empty() {
        loaded_end = target.load(topic.saved, request(0)).await?;
        let present_end = loaded_end;
        let id = PartitionId {
            topic: TopicId::new(topic.id),
            index: PartitionIndex::new(index as u32),
        };
        let mut reads = read_extents(store, &saved.index, move |extent| {
            extent.end_offset > present_end
        });
        while let Some((mut extent, read)) = reads.next().await {
            if extent.end_offset <= present_end {
                target.count(topic.saved, extent.record_count);
            }
            let mut batches = match read {
                Ok(batches) => batches,
                Err(error) => {
                    if is_journal(&topic.saved.name) {
                        extent.end_offset = end.end_offset;
                    }
                    if !target.skip(damage_of(Some((id, &extent)), error.clone())?) {
                        return Err(error.into());
                    }
                    if extent.end_offset == end.end_offset {
                        break;
                    }
                    continue;
                }
            };
            let records = batches
                .iter()
                .map(|stored| stored.records_from(end.log_start));
            target.count(topic.saved, records.sum());
            batches.retain(|stored| stored.batch.end_offset().get() > loaded_end);
            let Some(next) = batches.last().map(|last| last.batch.end_offset().get()) else {
                continue;
            };
            let batches = batches
                .into_iter()
                .map(ArchivedBatch::into_message)
                .collect();
            target
                .load(
                    topic.saved,
                    LoadPartitionRequest {
                        batches,
                        ..request(loaded_end)
                    },
                )
                .await?;
            loaded_end = next;
        }
    }
    let last = LoadPartitionRequest {
        end: Some(end),
        ..request(loaded_end)
    };
    target.load(topic.saved, last).await.map(drop)
}

/// Each record of such a topic builds on those before it. A job can go on from an earlier state, but not from one with a gap.
fn is_journal(topic: &str) -> bool {
    matches!(
        InternalUse::of(topic),
        Some(InternalUse::Subscription(_) | InternalUse::Connector(_))
    ) || topic == schedule_progress_topic().as_str()
}
