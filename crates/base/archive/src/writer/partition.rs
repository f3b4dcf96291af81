//! Brings the saved copy of one partition up to a cut, as its [plan](super::plan) says.

use std::ops::Range;

use flotilla_protocol::internal::v1::BatchMark;
use flotilla_protocol::v1;
use flotilla_types::PartitionId;
use tokio::time::Instant;

use super::WriterConfig;
use super::plan::{Change, Continuity, EXTENT_BYTES, Trust};
use super::uploads::Uploads;
use crate::blob::{Codec, Encoded, NewObject, RECORDS};
use crate::index::{Index, stable_end};
use crate::source::read_batches;
use crate::{
    ArchiveError, ArchiveStore, ArchivedBatch, Extent, SavedPartition, Source, block, index,
    read_blob,
};

/// What all partitions of a round share.
pub(super) struct RoundContext<'a> {
    pub(super) store: &'a ArchiveStore,
    pub(super) source: &'a dyn Source,
    pub(super) config: &'a WriterConfig,
    pub(super) uploads: Uploads,
    pub(super) point: u64,
    /// The steady time of the point.
    pub(super) now_ms: i64,
    /// After this time, the round saves its progress and ends.
    pub(super) deadline: Instant,
}

pub(super) struct PartitionWriter<'a> {
    pub(super) round: &'a RoundContext<'a>,
    pub(super) id: PartitionId,
    pub(super) topic: &'a v1::TopicCut,
    pub(super) cut: &'a v1::PartitionCut,
    /// The saved records that must be copied again.
    pub(super) damaged: Option<Range<u64>>,
    /// The saved records that are damaged, and that an operator has given up.
    pub(super) given_up: Vec<Range<u64>>,
}

/// What a round has for one partition.
pub(super) struct Copied {
    pub(super) id: PartitionId,
    pub(super) saved: SavedPartition,
    /// What could not be read. The partition is then as in the last point.
    pub(super) missing: Option<String>,
    /// Records that the cut needs were removed before they were read, in favour of later ones.
    pub(super) overtaken: Option<String>,
    pub(super) is_unfinished: bool,
}

/// The batches of the next extent, and what has changed in the partition since the cut.
#[derive(Default)]
struct Collected {
    batches: Vec<ArchivedBatch>,
    end: u64,
    bytes: u64,
    deleted_to: Option<u64>,
    cleaned_to: u64,
}

impl PartitionWriter<'_> {
    /// Only a failure of the store is an error.
    pub(super) async fn copy(
        self,
        before: Option<&SavedPartition>,
        trust: Trust,
    ) -> Result<Copied, ArchiveError> {
        let empty = SavedPartition {
            cut: Some(v1::PartitionCut::default()),
            ..SavedPartition::default()
        };
        let before = before.unwrap_or(&empty);
        if self.cut.is_unavailable {
            return Ok(self.unchanged(before, &"it has no leader"));
        }
        let mut written = self.write(before, trust).await;
        let is_lost = match &written {
            Err(ArchiveError::Source(_)) => self.has_lost_pack(before).await,
            other => other.as_ref().is_err_and(ArchiveError::is_loss),
        };
        if is_lost {
            written = self.write(before, Trust::Lost).await;
        }
        match written {
            Err(error) if error.is_loss() || matches!(error, ArchiveError::Source(_)) => {
                Ok(self.unchanged(before, &error))
            }
            written => written,
        }
    }

    fn name(&self) -> String {
        format!("partition {}/{}", self.topic.name, self.id.index)
    }

    fn unchanged(&self, before: &SavedPartition, cause: &dyn std::fmt::Display) -> Copied {
        let offset = index::saved_end(before);
        Copied {
            id: self.id,
            saved: before.clone(),
            missing: Some(format!(
                "the records of {} from offset {offset}: {cause}",
                self.name()
            )),
            overtaken: None,
            is_unfinished: false,
        }
    }

    async fn write(&self, before: &SavedPartition, trust: Trust) -> Result<Copied, ArchiveError> {
        let round = self.round;
        let cut = self.cut;
        let change = Change {
            before,
            cut,
            is_continuous: round.config.interval.is_some(),
        };
        let valid_end = change.valid_end(self.is_same_log(change.continuity(trust)).await?);
        let mut index = self.valid_index(before, valid_end, trust).await?;
        let saved_end = index.end().unwrap_or(cut.log_start);
        let required_end = change.required_end().max(saved_end);
        let first_packed = index.first_packed();
        let oldest_ms = round.config.oldest_shared_ms(round.now_ms);
        let packing = change.packing(&index.entries[first_packed..], saved_end, oldest_ms);
        index.entries.truncate(first_packed + packing.kept);

        let mut position = index.end().unwrap_or(cut.log_start);
        let mut last_batch = before.last_batch.filter(|_| valid_end > 0);
        let mut is_overtaken = false;
        let mut own_object = None;
        while position < cut.end_offset
            && (position <= required_end || Instant::now() < round.deadline)
        {
            let collected = match self.collect(position..cut.end_offset).await {
                // The progress is saved. The next round meets the failure at its start, and reports it.
                Err(_) if position > index::saved_end(before).max(saved_end) => break,
                collected => collected?,
            };
            last_batch = collected.batches.last().map(mark_of).or(last_batch);
            let stored = self.store(&collected, position, packing.level, &mut own_object);
            index.entries.push(stored.await?);
            if let Some(deleted_to) = collected.deleted_to {
                index.trim(deleted_to).await?;
            }
            // Workers delete their older progress when they have stored a newer one.
            is_overtaken |= collected.cleaned_to > stable_end(cut)
                || self.topic.is_internal && collected.deleted_to.is_some();
            position = collected.end;
        }
        round.uploads.start(own_object).await?;
        index.fold().await?;
        let overtaken = || {
            format!(
                "records of {} that newer ones have replaced during the copy",
                self.name()
            )
        };
        Ok(Copied {
            id: self.id,
            saved: SavedPartition {
                cut: Some(self.cut_until(position, &index)),
                index: index.entries,
                last_batch,
            },
            missing: None,
            overtaken: is_overtaken.then(overtaken),
            is_unfinished: position < cut.end_offset,
        })
    }

    async fn is_same_log(&self, continuity: Continuity) -> Result<bool, ArchiveError> {
        let Continuity::SameIfItHas(mark) = continuity else {
            return Ok(continuity == Continuity::Same);
        };
        let (batches, _) = self.read(mark.last_offset..mark.last_offset + 1).await?;
        Ok(batches.first().map(mark_of) == Some(mark))
    }

    async fn valid_index(
        &self,
        before: &SavedPartition,
        valid_end: u64,
        trust: Trust,
    ) -> Result<Index<'_>, ArchiveError> {
        let mut index = Index {
            store: self.round.store,
            point: self.round.point,
            entries: before.index.clone(),
        };
        index.truncate(valid_end).await?;
        index.trim(self.cut.log_start).await?;
        for offsets in &self.given_up {
            index.clear(offsets.clone()).await?;
        }
        if trust == Trust::Lost {
            index.keep_packed();
        }
        if let Some(damaged) = &self.damaged {
            self.repair(
                &mut index,
                damaged.start.max(self.cut.log_start)..damaged.end,
            )
            .await?;
        }
        Ok(index)
    }

    /// Replaces these offsets. If they reach the end of the own objects, they are only removed, and the round copies them.
    async fn repair(&self, index: &mut Index<'_>, offsets: Range<u64>) -> Result<(), ArchiveError> {
        let own = &index.entries[..index.first_packed()];
        if offsets.is_empty() {
            return Ok(());
        }
        if own.last().is_none_or(|last| last.end_offset <= offsets.end) {
            return index.truncate(offsets.start).await;
        }
        let mut later = index.clone();
        later.trim(offsets.end).await?;
        index.truncate(offsets.start).await?;
        let mut position = offsets.start;
        let mut own_object = None;
        while position < offsets.end {
            let collected = self.collect(position..offsets.end).await?;
            index.entries.push(
                self.store(&collected, position, None, &mut own_object)
                    .await?,
            );
            position = collected.end;
        }
        self.round.uploads.start(own_object).await?;
        index.append(later.entries).await
    }

    /// Adds the batches to the shared object if they have a `level`, or else to the own one.
    async fn store(
        &self,
        collected: &Collected,
        start: u64,
        level: Option<u32>,
        own_object: &mut Option<NewObject>,
    ) -> Result<Extent, ArchiveError> {
        let round = self.round;
        let mut extent = collected.extent(start);
        extent.packed_at_ms = level.map(|_| round.now_ms);
        extent.level = level.unwrap_or(0);
        if collected.batches.is_empty() {
            return Ok(extent);
        }
        let codec = match (level, round.config.interval) {
            (None, Some(_)) => Codec::Plain,
            _ => Codec::Zstd,
        };
        let encoded = Encoded::new(block::encode(&collected.batches), codec).await?;
        extent.blob = Some(match level {
            Some(_) => round.uploads.pack(encoded).await?,
            None => round.uploads.add(own_object, RECORDS, encoded).await?,
        });
        Ok(extent)
    }

    /// The part of the cut that is saved.
    fn cut_until(&self, end: u64, index: &Index<'_>) -> v1::PartitionCut {
        let mut saved = v1::PartitionCut {
            log_start: index
                .entries
                .first()
                .map_or(end, |first| first.start_offset),
            end_offset: end,
            ..self.cut.clone()
        };
        if end < self.cut.end_offset {
            saved.tables.clear();
        }
        saved
    }

    /// Whether a shared object is lost that has the only copy of records.
    async fn has_lost_pack(&self, before: &SavedPartition) -> bool {
        let packed = before.index.iter().filter(|one| one.packed_at_ms.is_some());
        let offloaded = packed.filter(|one| one.start_offset < self.cut.local_start);
        let blobs: Vec<_> = offloaded.filter_map(|one| one.blob.as_ref()).collect();
        for blob in blobs {
            if read_blob(self.round.store, blob)
                .await
                .is_err_and(|error| error.is_loss())
            {
                return true;
            }
        }
        false
    }

    async fn collect(&self, offsets: Range<u64>) -> Result<Collected, ArchiveError> {
        let mut all = Collected {
            end: offsets.start,
            ..Collected::default()
        };
        while all.end < offsets.end && all.bytes < EXTENT_BYTES {
            let (batches, read) = self.read(all.end..offsets.end).await?;
            all.deleted_to = Some(read.log_start)
                .filter(|start| *start > all.end)
                .or(all.deleted_to);
            all.bytes += batches
                .iter()
                .map(|one| one.batch.len() as u64)
                .sum::<u64>();
            all.batches.extend(batches);
            all.cleaned_to = all.cleaned_to.max(read.cleaned_to);
            all.end = read.next_offset.max(read.log_start).min(offsets.end);
        }
        Ok(all)
    }

    async fn read(
        &self,
        offsets: Range<u64>,
    ) -> Result<(Vec<ArchivedBatch>, v1::ReadStoredResponse), ArchiveError> {
        let request = v1::ReadStoredRequest {
            topic_id: self.id.topic.get(),
            partition: self.id.index.get(),
            offset: offsets.start,
            end_offset: offsets.end,
            applied: self.cut.applied,
            open_transactions: self.cut.open_transactions.clone(),
            is_for_repair: false,
        };
        read_batches(self.round.source, request).await
    }
}

impl Collected {
    fn extent(&self, start: u64) -> Extent {
        let batches = || self.batches.iter();
        Extent {
            start_offset: start,
            end_offset: self.end,
            bytes: self.bytes,
            record_count: batches().map(|one| one.records_from(start)).sum(),
            appended_at_ms: batches()
                .map(|one| one.appended_at.as_millis())
                .fold(0, i64::max),
            max_timestamp_ms: batches()
                .map(|one| one.batch.max_timestamp().as_millis())
                .fold(i64::MIN, i64::max),
            ..Extent::default()
        }
    }
}

fn mark_of(last: &ArchivedBatch) -> BatchMark {
    BatchMark {
        last_offset: last.batch.end_offset().get() - 1,
        appended_at_ms: last.appended_at.as_millis(),
    }
}
