//! Adds points to an archive. Each round copies what a cut has and the last point lacks.

mod anchor;
mod next_point;
mod partition;
mod patches;
mod plan;
mod uploads;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use flotilla_protocol::internal::v1::{Damage, PointHistory, PointReference, ScrubPosition};
use flotilla_protocol::v1;
use flotilla_types::{PartitionId, PartitionIndex, TopicId};
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use tokio::time::Instant;

use self::anchor::Anchor;
use self::partition::{Copied, PartitionWriter, RoundContext};
use self::patches::Patches;
use self::plan::{Trust, estimate_bytes};
use self::uploads::{UPLOADS_MAX, Uploads};
use crate::blob::{METADATA, NewObject};
use crate::index::saved_in;
use crate::points::history::{self, Step, millis};
use crate::points::{self, Head};
use crate::{ArchiveError, ArchiveStore, Point, Protection, Source, add_damage, partition_of};

/// Number of partitions that are read concurrently.
const PARTITIONS_MAX: usize = 4;
/// An object ends with the extent that makes it this large.
const OBJECT_BYTES: usize = 8 << 20;
/// A longer copy saves its progress at this interval.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(60);
/// An upload is repeated for at least this long, so that a round does not lose what it has copied.
const UPLOAD_PATIENCE: Duration = Duration::from_secs(120);
/// It is created twice, to test that the store refuses the second attempt.
const PROBE_KEY: &str = "README.txt";
const PROBE: &[u8] = b"Backups of a Flotilla cluster. `flotilla restore` reads them. Do not delete or expire single objects.\n";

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
    /// The number under which the cluster knows this writer, from format level 3 on. Such a writer stores patches.
    pub id: Option<u64>,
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
    patches: Patches,
    trust: BTreeMap<PartitionId, Trust>,
    has_saved_metadata: bool,
    /// The time of the last cut, and what of it was replaced in the cluster before it was read. A cut can take several rounds.
    overtaken: (i64, BTreeSet<String>),
    /// The following fields go into the next point.
    history: PointHistory,
    forks: Vec<u64>,
    damage: Vec<Damage>,
    scrub: Option<ScrubPosition>,
    protection: Option<Protection>,
    /// Damage within these offsets becomes a gap.
    given_up: Vec<(PartitionId, Range<u64>)>,
    /// The points before this one are deleted.
    first_number: u64,
}

impl WriterConfig {
    /// Shared objects and bases from before this steady time are replaced, because they keep what was deleted in the bucket.
    fn oldest_shared_ms(&self, now_ms: i64) -> i64 {
        now_ms.saturating_sub(millis(self.retention / 4))
    }
}

impl Writer {
    /// Continues `head.point`. Fails if that does not belong to the cluster of this cut.
    pub async fn open(
        store: ArchiveStore,
        config: WriterConfig,
        head: Head,
        cut: &v1::Cut,
    ) -> Result<Self, ArchiveError> {
        let has_offloaded = partitions_of(cut).any(|(.., cut)| cut.local_start > cut.log_start);
        if head.point.is_none() && has_offloaded && config.interval.is_some() {
            return Err(ArchiveError::Emptied);
        }
        let last = head.point.as_ref();
        let writer = Self {
            store,
            config,
            next_number: head.number + 1,
            anchor: last.map(Anchor::at),
            patches: Patches::default(),
            trust: BTreeMap::new(),
            has_saved_metadata: false,
            overtaken: (0, BTreeSet::new()),
            history: last.map(history::of).unwrap_or_default(),
            forks: last.map(|last| last.forks.clone()).unwrap_or_default(),
            damage: last.map(|last| last.damage.clone()).unwrap_or_default(),
            scrub: last.and_then(|last| last.scrub),
            protection: None,
            given_up: Vec::new(),
            first_number: 0,
            last: head.point.map(Arc::new),
        };
        writer.require_owner(cut)?;
        test_rights(&writer.store).await?;
        Ok(writer)
    }

    pub fn id(&self) -> Option<u64> {
        self.config.id
    }

    pub fn last(&self) -> Option<&Arc<Point>> {
        self.last.as_ref()
    }

    /// An estimate of the size of the records that the cut has and the point lacks.
    pub fn waiting_bytes(point: Option<&Point>, cut: &v1::Cut) -> u64 {
        let saved_end = |id| Some(saved_in(point?, id)?.cut.as_ref()?.end_offset);
        partitions_of(cut)
            .map(|(id, _, cut)| estimate_bytes(cut, saved_end(id).unwrap_or(0)))
            .sum()
    }

    /// Lets the next round copy the records again. What the cluster no longer has is named in the following points.
    pub fn repair(&mut self, damage: Damage) {
        if partition_of(&damage).is_some() {
            add_damage(&mut self.damage, damage);
        } else {
            self.has_saved_metadata = false;
            self.patches.forget_base();
        }
    }

    /// Sets the records that an operator has given up.
    pub fn give_up(&mut self, ranges: Vec<(PartitionId, Range<u64>)>) {
        self.given_up = ranges;
    }

    /// Lets the following points tell standbys how the cluster is protected.
    pub fn describe_protection(&mut self, protection: Protection) {
        self.protection = Some(protection);
    }

    pub fn note_mended(&mut self, damage: &Damage) {
        self.damage.retain(|known| known != damage);
    }

    pub fn note_scrubbed(&mut self, next: ScrubPosition) {
        self.scrub = Some(next);
    }

    /// Records that the points before this one are deleted.
    pub fn note_swept(&mut self, first: u64) {
        self.first_number = self.first_number.max(first);
        self.forks.retain(|fork| *fork >= first);
        history::forget_before(&mut self.history, first);
    }

    /// Keeps the earlier points after each restore, so that it can be repeated with another time.
    pub fn note_restore(&mut self, id: u64) {
        if std::mem::replace(&mut self.history.restore_id, id) != id && self.last.is_some() {
            history::hold(&mut self.history, self.config.retention);
        }
    }

    /// Takes the archive back from the writer of its last point. The points since the one that is continued stay for a while, but
    /// restores to a time pass them over.
    pub fn supersede(&mut self, other: &Point, origin: u64) {
        let first = self.last.as_ref().map_or(0, |last| last.number) + 1;
        self.history.abandoned.retain(|start, _| *start < first);
        self.history.abandoned.insert(first, self.next_number - 1);
        self.history.steady_ms = self.history.steady_ms.max(points::steady_ms(other));
        history::succeed(&mut self.history, other, origin);
        history::hold(&mut self.history, self.config.retention);
        self.forks
            .extend(other.forks.iter().filter(|fork| **fork >= first));
    }

    /// Writes a point that gives restored topics their records in `from`. It is no recovery point. `ids` has the saved and the
    /// restored ID of each topic.
    pub async fn graft(&mut self, mut from: Point, ids: &[(u64, u64)]) -> Result<(), ArchiveError> {
        let mut point = self.last.as_deref().cloned().unwrap_or_default();
        for &(saved_id, topic_id) in ids {
            if let Some(mut topic) = from.topics.remove(&saved_id) {
                points::settle(&mut topic);
                point.topics.insert(topic_id, topic);
            }
            let damage = from
                .damage
                .iter()
                .filter(|damage| damage.topic_id == saved_id);
            self.damage.extend(damage.map(|damage| Damage {
                topic_id,
                ..damage.clone()
            }));
        }
        self.forks.push(self.next_number);
        point.is_final = false;
        self.create(point).await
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
        let mut point = self.begin_point(&last, cut);
        let copies = self.copy_records(&last, cut, source).await?;
        if !self.has_saved_metadata || last.metadata_version != cut.metadata_version {
            let object = NewObject::new(METADATA, self.next_number);
            point.metadata = Some(object.write(&self.store, cut.metadata.clone()).await?);
        }
        let is_unfinished = copies.iter().any(|copied| copied.is_unfinished);
        self.note_copies(cut, &copies);
        for copied in copies {
            point.missing.extend(copied.missing);
            let topic = point.topics.entry(copied.id.topic.get()).or_default();
            topic.partitions.push(copied.saved);
        }
        point.missing.extend(self.overtaken.1.iter().cloned());
        let round = if is_unfinished {
            Round::Unfinished
        } else if point.missing.is_empty() || accepts_incomplete {
            point.restorable = Some(PointReference {
                number: self.next_number,
                taken_at_ms: cut.taken_at_ms,
                namesake_at_ms: None,
            });
            point.is_final =
                cut.is_final && point.missing.is_empty() && self.config.interval.is_some();
            Round::Saved
        } else {
            Round::Incomplete(point.missing.clone())
        };
        self.create(point).await?;
        self.has_saved_metadata = true;
        Ok(round)
    }

    /// Advances the history. The point has no partitions yet.
    fn begin_point(&mut self, last: &Point, cut: &v1::Cut) -> Point {
        let step = Step {
            number: self.next_number,
            previous_ms: self.last.as_ref().map(|last| last.written_at_ms),
            now_ms: cut.taken_at_ms,
            interval: self.config.interval,
            retention: self.config.retention,
        };
        history::advance(&mut self.history, step);
        if self.next_number != last.number + 1 {
            self.forks.push(self.next_number);
        }
        Point {
            origin: cut.origin,
            recovery: cut.recovery,
            written_at_ms: cut.taken_at_ms,
            interval_ms: self.config.interval.map_or(0, millis).unsigned_abs(),
            restorable: last.restorable,
            metadata: last.metadata.clone(),
            metadata_version: cut.metadata_version,
            coordinators: next_point::coordinators(last, cut),
            topics: next_point::topics(cut),
            is_selection: self.config.is_selection,
            missing: cut.missing.clone(),
            deleted_topics: next_point::deleted_topics(last, cut, self.first_number),
            ..Point::default()
        }
    }

    /// Completes the point with what this writer knows.
    async fn create(&mut self, point: Point) -> Result<(), ArchiveError> {
        let point = Point {
            number: self.next_number,
            id: rand::random(),
            writer: self.config.id.unwrap_or(0),
            history: Some(self.history.clone()),
            forks: self.forks.clone(),
            damage: self.damage.clone(),
            scrub: self.scrub,
            protection: self.protection.clone(),
            ..point
        };
        let is_due = |anchor: &mut Anchor| anchor.is_due(&self.store, self.config.retention);
        if let Some(anchor) = self.anchor.take_if(is_due) {
            anchor.check(&self.store).await?;
        }
        let oldest_ms = self.config.oldest_shared_ms(self.history.steady_ms);
        let point = match self.config.id {
            Some(_) => self.patches.create(&self.store, point, oldest_ms).await?,
            None => points::create(&self.store, point).await?,
        };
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
                Err(ArchiveError::SharedLocation)
            }
            _ => Ok(()),
        }
    }

    /// The offset from which the cluster can return records without this archive.
    fn copyable_from(&self, cut: &v1::PartitionCut) -> u64 {
        self.config.interval.map_or(0, |_| cut.local_start)
    }

    fn is_given_up(&self, damage: &Damage) -> bool {
        self.given_up.iter().any(|(id, offsets)| {
            partition_of(damage) == Some(*id)
                && offsets.start <= damage.start_offset
                && damage.end_offset <= offsets.end
        })
    }

    fn given_up_damage(&self, id: PartitionId) -> Vec<Range<u64>> {
        let damage = self.damage.iter();
        let own =
            damage.filter(|damage| partition_of(damage) == Some(id) && self.is_given_up(damage));
        own.map(|damage| damage.start_offset..damage.end_offset)
            .collect()
    }

    /// From the first to the last damaged record that the cluster can return.
    fn repairable(&self, id: PartitionId, cut: &v1::PartitionCut) -> Option<Range<u64>> {
        let own = self
            .damage
            .iter()
            .filter(|damage| partition_of(damage) == Some(id));
        let start = own.clone().map(|damage| damage.start_offset).min()?;
        let end = own.map(|damage| damage.end_offset).max()?;
        Some(start.max(self.copyable_from(cut))..end).filter(|range| !range.is_empty())
    }

    /// `copies` are in the order of the partitions of the cut.
    fn note_copies(&mut self, cut: &v1::Cut, copies: &[Copied]) {
        if self.overtaken.0 != cut.taken_at_ms {
            self.overtaken = (cut.taken_at_ms, BTreeSet::new());
        }
        let earlier_trust = std::mem::take(&mut self.trust);
        let earlier_damage = std::mem::take(&mut self.damage);
        for ((id, _, cut), copied) in partitions_of(cut).zip(copies) {
            self.overtaken.1.extend(copied.overtaken.clone());
            let damage = earlier_damage
                .iter()
                .filter(|damage| partition_of(damage) == Some(id));
            if copied.missing.is_some() {
                self.trust
                    .insert(id, earlier_trust.get(&id).copied().unwrap_or_default());
                self.damage.extend(damage.cloned());
                continue;
            }
            self.trust.insert(id, Trust::Checked);
            let start = self.copyable_from(cut);
            let remaining = |damage| next_point::remaining_damage(damage, cut, start);
            let kept: Vec<_> = damage.filter(|damage| !self.is_given_up(damage)).collect();
            self.damage
                .extend(kept.into_iter().cloned().filter_map(remaining));
        }
    }

    /// The results are in the order of the partitions of the cut.
    async fn copy_records(
        &self,
        last: &Point,
        cut: &v1::Cut,
        source: &dyn Source,
    ) -> Result<Vec<Copied>, ArchiveError> {
        let object_bytes =
            OBJECT_BYTES.min(self.config.memory_bytes / (PARTITIONS_MAX + 2 * UPLOADS_MAX));
        let patient = self.store.with_patience(UPLOAD_PATIENCE);
        let round = &RoundContext {
            store: &self.store,
            source,
            config: &self.config,
            uploads: Uploads::new(patient, self.next_number, object_bytes),
            point: self.next_number,
            now_ms: self.history.steady_ms,
            deadline: Instant::now() + PROGRESS_INTERVAL,
        };
        let partitions: Vec<_> = partitions_of(cut).collect();
        let copies = stream::iter(0..partitions.len()).map(|nth| {
            let (id, topic, cut) = partitions[nth];
            let trust = self.trust.get(&id).copied().unwrap_or_default();
            let writer = PartitionWriter {
                round,
                id,
                topic,
                cut,
                damaged: self.repairable(id, cut),
                given_up: self.given_up_damage(id),
            };
            writer
                .copy(saved_in(last, id), trust)
                .map(move |copied| copied.map(|copied| (nth, copied)))
        });
        let copies = copies.buffer_unordered(PARTITIONS_MAX).try_collect();
        let copies: BTreeMap<usize, Copied> = copies.boxed().await?;
        round.uploads.finish().await?;
        Ok(copies.into_values().collect())
    }
}

/// Fails unless a writer could use the store. It changes nothing in an archive that has one.
pub async fn test_rights(store: &ArchiveStore) -> Result<(), ArchiveError> {
    let probe = || store.create(PROBE_KEY, Bytes::from_static(PROBE));
    if probe().await? && probe().await? {
        return Err(ArchiveError::NoConditionalWrites);
    }
    Ok(())
}

/// Whether the point is from a future that this cluster has not had: its disks were copied while that writer ran.
pub fn is_ahead(point: &Point, cut: &v1::Cut) -> bool {
    let is_longer = |(id, _, cut): (_, _, &v1::PartitionCut)| {
        let saved = saved_in(point, id).and_then(|saved| saved.cut.as_ref());
        !cut.is_unavailable && saved.is_some_and(|saved| saved.end_offset > cut.end_offset)
    };
    point.recovery == cut.recovery
        && (point.metadata_version > cut.metadata_version || partitions_of(cut).any(is_longer))
}

/// The partitions of a cut, topic by topic.
pub fn partitions_of(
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
