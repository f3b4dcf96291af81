//! Adds points to an archive. Each round copies what a cut has and the last point lacks.

mod anchor;
mod partition;
mod uploads;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use flotilla_protocol::internal::v1::PointReference;
use flotilla_protocol::v1;
use flotilla_types::{PartitionId, PartitionIndex, TopicId};
use futures::future::BoxFuture;
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use tokio::time::Instant;

use self::anchor::Anchor;
use self::partition::{PartitionWriter, RoundContext, Trust, end_of, estimate_bytes};
use self::uploads::{UPLOADS_MAX, Uploads};
use crate::blob::{METADATA, NewObject};
use crate::index::saved_in;
use crate::limits::DELETED_TOPICS_MAX;
use crate::{Absent, ArchiveError, ArchiveStore, Point, SavedPartition, SavedTopic, points};

/// Number of partitions that are read concurrently.
const PARTITIONS_MAX: usize = 4;
/// An object ends with the extent that makes it this large.
const OBJECT_BYTES: usize = 8 << 20;
/// A longer copy saves its progress at this interval.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(60);
/// It is created twice, to test that the store refuses the second attempt.
const PROBE_KEY: &str = "README.txt";
const PROBE: &[u8] = b"Backups of a Flotilla cluster. `flotilla restore` reads them. Do not delete or expire single objects.\n";

/// The cluster whose records are saved.
pub trait Source: Sync {
    fn read(
        &self,
        request: v1::ReadStoredRequest,
    ) -> BoxFuture<'_, Result<v1::ReadStoredResponse, String>>;
}

#[derive(Clone, Debug)]
pub struct WriterConfig {
    /// The time between two points of a continuous backup. Other backups compress all records.
    pub interval: Option<Duration>,
    /// How long points are kept.
    pub retention: Duration,
    /// Memory for objects that are not written yet, approximately.
    pub memory_bytes: usize,
    /// Whether the cuts have only some topics.
    pub is_selection: bool,
}

/// The result of a round.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Round {
    /// There is a new recovery point.
    Saved,
    /// The progress is saved, and the next round continues the copy.
    Unfinished,
    /// The progress is saved, but it is no recovery point, because it lacks this.
    Incomplete(Vec<String>),
}

/// After an error, open a new one: the archive may have changed.
pub struct Writer {
    store: ArchiveStore,
    config: WriterConfig,
    last: Option<Arc<Point>>,
    next_number: u64,
    anchor: Option<Anchor>,
    trust: BTreeMap<PartitionId, Trust>,
    has_saved_metadata: bool,
    /// The time of the last cut, and what of it was replaced in the cluster before it was read. A cut can take several rounds.
    overtaken: (i64, BTreeSet<String>),
}

/// What a round has for one partition.
struct Outcome {
    id: PartitionId,
    saved: SavedPartition,
    missing: Option<String>,
    overtaken: Option<String>,
    is_unfinished: bool,
}

impl WriterConfig {
    /// A shared object keeps the records of all its partitions in the bucket, so it is replaced after this time.
    fn pack_lifetime_ms(&self) -> u64 {
        millis(self.retention / 4)
    }
}

impl Writer {
    /// Fails if the archive does not belong to the cluster of this cut.
    pub async fn open(
        store: ArchiveStore,
        config: WriterConfig,
        cut: &v1::Cut,
    ) -> Result<Self, ArchiveError> {
        let head = points::head(&store, 0).await?;
        let has_offloaded = partitions_of(cut).any(|(.., one)| one.local_start > one.log_start);
        if head.point.is_none() && has_offloaded && config.interval.is_some() {
            return Err(ArchiveError::Emptied);
        }
        let writer = Self {
            store,
            config,
            anchor: head.point.as_ref().map(Anchor::at),
            last: head.point.map(Arc::new),
            next_number: head.number + 1,
            trust: BTreeMap::new(),
            has_saved_metadata: false,
            overtaken: (0, BTreeSet::new()),
        };
        writer.require_owner(cut)?;
        let probe = || writer.store.create(PROBE_KEY, Bytes::from_static(PROBE));
        if probe().await? && probe().await? {
            let reason = "the store ignores If-None-Match, which keeps two clusters apart: use one with conditional writes";
            return Err(ArchiveError::Invalid(reason.to_owned()));
        }
        Ok(writer)
    }

    pub fn last(&self) -> Option<&Arc<Point>> {
        self.last.as_ref()
    }

    /// Lets the next round copy again what is absent, as far as the cluster has it.
    pub fn repair(&mut self, absent: &Absent) {
        self.has_saved_metadata &= absent.key.is_none();
        self.trust
            .extend(absent.partitions.iter().map(|id| (*id, Trust::Lost)));
    }

    /// An estimate of the size of the records that the cut has and the point lacks.
    pub fn waiting_bytes(point: Option<&Point>, cut: &v1::Cut) -> u64 {
        let saved_end = |id| Some(saved_in(point?, id)?.cut.as_ref()?.end_offset);
        partitions_of(cut)
            .map(|(id, _, cut)| estimate_bytes(cut, saved_end(id).unwrap_or(0)))
            .sum()
    }

    /// Writes the next point. What cannot be read stays as in the last one, and is named. Such a point is a recovery point only
    /// if `accepts_incomplete` is set.
    pub async fn write(
        &mut self,
        cut: &v1::Cut,
        source: &dyn Source,
        accepts_incomplete: bool,
    ) -> Result<Round, ArchiveError> {
        self.require_owner(cut)?;
        let last = self.last.clone().unwrap_or_default();
        let outcomes = self.copy_records(&last, cut, source).await?;
        let mut point = self.next_point(&last, cut);
        if !self.has_saved_metadata || last.metadata_version != cut.metadata_version {
            let object = NewObject::new(METADATA, point.number);
            point.metadata = Some(object.write(&self.store, cut.metadata.clone()).await?);
        }
        let (mut is_unfinished, mut trust) = (false, BTreeMap::new());
        if self.overtaken.0 != cut.taken_at_ms {
            self.overtaken = (cut.taken_at_ms, BTreeSet::new());
        }
        for outcome in outcomes {
            let known = if outcome.missing.is_none() {
                Trust::Checked
            } else {
                self.trust_in(outcome.id)
            };
            trust.insert(outcome.id, known);
            is_unfinished |= outcome.is_unfinished;
            point.missing.extend(outcome.missing);
            self.overtaken.1.extend(outcome.overtaken);
            point
                .topics
                .entry(outcome.id.topic.get())
                .or_default()
                .partitions
                .push(outcome.saved);
        }
        point.missing.extend(self.overtaken.1.iter().cloned());
        let round = if is_unfinished {
            Round::Unfinished
        } else if point.missing.is_empty() || accepts_incomplete {
            point.restorable = Some(PointReference {
                number: point.number,
                taken_at_ms: cut.taken_at_ms,
            });
            Round::Saved
        } else {
            Round::Incomplete(point.missing.clone())
        };
        self.create(point).await?;
        (self.trust, self.has_saved_metadata) = (trust, true);
        Ok(round)
    }

    async fn create(&mut self, point: Point) -> Result<(), ArchiveError> {
        if let Some(anchor) = self
            .anchor
            .take_if(|anchor| anchor.is_due(&self.store, self.config.retention))
        {
            anchor.check(&self.store).await?;
        }
        let point = points::create(&self.store, point).await?;
        self.anchor.get_or_insert_with(|| Anchor::at(&point));
        self.last = Some(Arc::new(point));
        self.next_number += 1;
        Ok(())
    }

    fn require_owner(&self, cut: &v1::Cut) -> Result<(), ArchiveError> {
        match &self.last {
            Some(last) if last.origin != cut.origin => Err(ArchiveError::Foreign),
            Some(last) if last.recovery > cut.recovery => Err(ArchiveError::Superseded),
            Some(last) if (last.interval_ms > 0) != self.config.interval.is_some() => {
                Err(ArchiveError::Invalid(
                    "archive.url and `flotilla backup` cannot share a location: use an empty one"
                        .to_owned(),
                ))
            }
            _ => Ok(()),
        }
    }

    fn trust_in(&self, id: PartitionId) -> Trust {
        self.trust.get(&id).copied().unwrap_or_default()
    }

    /// The outcomes are in the order of their partitions.
    async fn copy_records(
        &self,
        last: &Point,
        cut: &v1::Cut,
        source: &dyn Source,
    ) -> Result<Vec<Outcome>, ArchiveError> {
        let object_bytes =
            OBJECT_BYTES.min(self.config.memory_bytes / (PARTITIONS_MAX + 2 * UPLOADS_MAX));
        let round = &RoundContext {
            store: &self.store,
            source,
            config: &self.config,
            uploads: Uploads::new(self.store.clone(), self.next_number, object_bytes),
            point: self.next_number,
            now_ms: cut.taken_at_ms,
            deadline: Instant::now() + PROGRESS_INTERVAL,
        };
        let partitions: Vec<_> = partitions_of(cut).collect();
        let copies = stream::iter(0..partitions.len()).map(|nth| {
            let (id, topic, cut) = partitions[nth];
            let writer = PartitionWriter {
                round,
                id,
                is_internal: topic.is_internal,
                cut,
            };
            copy_partition(writer, &topic.name, saved_in(last, id), self.trust_in(id))
        });
        let mut outcomes: Vec<_> = copies
            .buffer_unordered(PARTITIONS_MAX)
            .try_collect()
            .boxed()
            .await?;
        round.uploads.finish().await?;
        outcomes.sort_by_key(|outcome: &Outcome| outcome.id);
        Ok(outcomes)
    }

    /// Without partitions.
    fn next_point(&self, last: &Point, cut: &v1::Cut) -> Point {
        let topics = cut.topics.iter().map(|topic| {
            let (name, is_internal, is_compacted) =
                (topic.name.clone(), topic.is_internal, topic.is_compacted);
            (
                topic.id,
                SavedTopic {
                    name,
                    is_internal,
                    is_compacted,
                    partitions: Vec::new(),
                },
            )
        });
        let coordinators = cut.coordinators.iter().enumerate().map(|(nth, image)| {
            last.coordinators
                .get(nth)
                .filter(|_| image.is_empty())
                .unwrap_or(image)
                .clone()
        });
        let fork = (self.next_number != last.number + 1).then_some(self.next_number);
        Point {
            number: self.next_number,
            id: rand::random(),
            origin: cut.origin,
            recovery: cut.recovery,
            written_at_ms: cut.taken_at_ms.max(last.written_at_ms),
            interval_ms: self.config.interval.map_or(0, millis),
            restorable: last.restorable,
            metadata: last.metadata.clone(),
            metadata_version: cut.metadata_version,
            coordinators: coordinators.collect(),
            topics: topics.collect(),
            is_selection: self.config.is_selection,
            missing: cut.missing.clone(),
            deleted_topics: self.deleted_topics(last, cut),
            forks: last.forks.iter().copied().chain(fork).collect(),
        }
    }

    fn deleted_topics(&self, last: &Point, cut: &v1::Cut) -> BTreeMap<String, PointReference> {
        let present: BTreeSet<_> = cut.topics.iter().map(|topic| topic.id).collect();
        let gone = last
            .topics
            .iter()
            .filter(|(id, topic)| !topic.is_internal && !present.contains(id));
        let gone = gone.filter_map(|(_, topic)| Some((topic.name.clone(), last.restorable?)));
        let oldest = cut
            .taken_at_ms
            .saturating_sub_unsigned(millis(self.config.retention));
        let earlier = last
            .deleted_topics
            .clone()
            .into_iter()
            .filter(|(_, point)| point.taken_at_ms >= oldest);
        let mut all: Vec<_> = earlier.chain(gone).collect();
        all.sort_by_key(|(_, point)| point.number);
        all.split_off(all.len().saturating_sub(DELETED_TOPICS_MAX))
            .into_iter()
            .collect()
    }
}

/// Only a failure of the store is an error.
async fn copy_partition(
    writer: PartitionWriter<'_>,
    topic: &str,
    before: Option<&SavedPartition>,
    trust: Trust,
) -> Result<Outcome, ArchiveError> {
    let empty = SavedPartition {
        cut: Some(v1::PartitionCut::default()),
        ..SavedPartition::default()
    };
    let (id, before) = (writer.id, before.unwrap_or(&empty));
    let mut written = match writer.cut.is_unavailable {
        true => Err(ArchiveError::Source("it has no leader".to_owned())),
        false => writer.write(before, trust).await,
    };
    let is_lost = match &written {
        Err(ArchiveError::Source(_)) => {
            !writer.cut.is_unavailable && writer.has_lost_pack(before).await
        }
        other => other.as_ref().is_err_and(ArchiveError::is_loss),
    };
    if is_lost {
        written = writer.write(before, Trust::Lost).await;
    }
    let name = format!("partition {topic}/{}", id.index);
    match written {
        Ok(written) => Ok(Outcome {
            id,
            missing: None,
            overtaken: written.is_overtaken.then(|| {
                format!("records of {name} that newer ones have replaced during the copy")
            }),
            is_unfinished: end_of(&written.saved) < writer.cut.end_offset,
            saved: written.saved,
        }),
        Err(error) if error.is_loss() || matches!(error, ArchiveError::Source(_)) => Ok(Outcome {
            id,
            missing: Some(format!(
                "the records of {name} from offset {}: {error}",
                end_of(before)
            )),
            overtaken: None,
            is_unfinished: false,
            saved: before.clone(),
        }),
        Err(error) => Err(error),
    }
}

fn partitions_of(
    cut: &v1::Cut,
) -> impl Iterator<Item = (PartitionId, &v1::TopicCut, &v1::PartitionCut)> {
    cut.topics.iter().flat_map(|topic| {
        let id = |index| PartitionId {
            topic: TopicId::new(topic.id),
            index: PartitionIndex::new(index),
        };
        (0..)
            .zip(&topic.partitions)
            .map(move |(index, cut)| (id(index), topic, cut))
    })
}

fn millis(duration: Duration) -> u64 {
    duration.as_millis().try_into().unwrap_or(u64::MAX)
}
