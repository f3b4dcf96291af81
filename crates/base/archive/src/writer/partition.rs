//! Brings the saved copy of one partition up to a cut.
//!
//! A busy partition gets objects of its own. The few records of a quiet one go into a shared object. Such extents are read from
//! the cluster again and merged, four of a level into one of the next, until they are large or old enough for an own object.

use std::ops::Range;

use flotilla_protocol::internal::v1::BatchMark;
use flotilla_protocol::v1;
use flotilla_types::PartitionId;
use tokio::time::Instant;

use super::uploads::Uploads;
use super::{Source, WriterConfig};
use crate::blob::{Codec, Encoded, RECORDS};
use crate::index::{Index, final_end, stable_end};
use crate::{ArchiveError, ArchiveStore, ArchivedBatch, Extent, SavedPartition, block, read_blob};

/// An extent ends with the read that makes it this large.
const EXTENT_BYTES: u64 = if cfg!(test) { 300 } else { 1 << 20 };
/// From this size on, records get an object of their own.
const OWN_OBJECT_BYTES: u64 = 2 * EXTENT_BYTES;
const MERGED_EXTENTS: usize = 4;

/// What all partitions of a round share.
pub(super) struct RoundContext<'a> {
    pub(super) store: &'a ArchiveStore,
    pub(super) source: &'a dyn Source,
    pub(super) config: &'a WriterConfig,
    pub(super) uploads: Uploads,
    pub(super) point: u64,
    pub(super) now_ms: i64,
    /// After this time, the round saves its progress and ends.
    pub(super) deadline: Instant,
}

/// What is known about the records that were saved before.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Trust {
    /// The cluster may have been put back to older disks since.
    #[default]
    Unchecked,
    Checked,
    Lost,
}

pub(super) struct PartitionWriter<'a> {
    pub(super) round: &'a RoundContext<'a>,
    pub(super) id: PartitionId,
    pub(super) is_internal: bool,
    pub(super) cut: &'a v1::PartitionCut,
}

pub(super) struct Written {
    pub(super) saved: SavedPartition,
    /// Records that the cut needs were removed before they were read, in favour of later ones.
    pub(super) is_overtaken: bool,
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
    pub(super) async fn write(
        &self,
        before: &SavedPartition,
        trust: Trust,
    ) -> Result<Written, ArchiveError> {
        let (round, cut) = (self.round, self.cut);
        let mut index = Index {
            store: round.store,
            point: round.point,
            entries: before.index.clone(),
        };
        let valid_end = self.valid_end(before, trust).await?;
        index.truncate(valid_end).await?;
        index.trim(cut.log_start).await?;
        if trust == Trust::Lost {
            index.keep_packed();
        }
        let saved_end = index.end().unwrap_or(cut.log_start);
        let required_end = self.required_end(before).max(saved_end);
        let level = self.reopen_packed(&mut index, saved_end);
        let mut position = index.end().unwrap_or(cut.log_start);
        let (mut last_batch, mut is_overtaken, mut own) =
            (before.last_batch.filter(|_| valid_end > 0), false, None);
        while position < cut.end_offset
            && (position <= required_end || Instant::now() < round.deadline)
        {
            let collected = match self.collect(position).await {
                // The progress is saved. The next round meets the failure at its start, and reports it.
                Err(_) if position > end_of(before).max(saved_end) => break,
                collected => collected?,
            };
            let mut extent = collected.extent(position);
            (extent.packed_at_ms, extent.level) = (level.map(|_| round.now_ms), level.unwrap_or(0));
            if let Some(last) = collected.batches.last() {
                last_batch = Some(mark_of(last));
                let is_packed = level.is_some();
                let encoded = self.encode(&collected.batches, is_packed).await?;
                extent.blob = Some(match is_packed {
                    true => round.uploads.pack(encoded).await?,
                    false => round.uploads.add(&mut own, RECORDS, encoded).await?,
                });
            }
            index.entries.push(extent);
            if let Some(deleted_to) = collected.deleted_to {
                index.trim(deleted_to).await?;
            }
            // Workers delete their older progress when they have stored a newer one.
            is_overtaken |= collected.cleaned_to > stable_end(cut)
                || self.is_internal && collected.deleted_to.is_some();
            position = collected.end;
        }
        round.uploads.start(own).await?;
        index.fold().await?;
        let saved = SavedPartition {
            cut: Some(self.cut_until(position, &index)),
            index: index.entries,
            last_batch,
        };
        Ok(Written {
            saved,
            is_overtaken,
        })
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

    async fn encode(
        &self,
        batches: &[ArchivedBatch],
        is_packed: bool,
    ) -> Result<Encoded, ArchiveError> {
        let is_compressed = is_packed || self.round.config.interval.is_none();
        Encoded::new(
            block::encode(batches),
            if is_compressed {
                Codec::Zstd
            } else {
                Codec::Plain
            },
        )
        .await
    }

    /// Whether a shared object is lost that has the only copy of records.
    pub(super) async fn has_lost_pack(&self, before: &SavedPartition) -> bool {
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

    /// What a point has can leave the disks at any moment, so no later point may have less.
    fn required_end(&self, before: &SavedPartition) -> u64 {
        let can_offload = self.round.config.interval.is_some() && self.cut.compaction == 0;
        if can_offload { final_end(before) } else { 0 }
    }

    /// The offset up to which the saved records are those of the cut.
    async fn valid_end(&self, before: &SavedPartition, trust: Trust) -> Result<u64, ArchiveError> {
        let cut = self.cut;
        let Some(earlier) = before
            .cut
            .as_ref()
            .filter(|earlier| [0, earlier.compaction].contains(&cut.compaction))
        else {
            return Ok(0);
        };
        let ended = earlier
            .open_transactions
            .iter()
            .filter(|(producer, first)| cut.open_transactions.get(producer) != Some(first));
        let end = ended
            .map(|(_, first)| *first)
            .fold(earlier.end_offset, u64::min);
        // A round can have seen a deletion that is later than this cut.
        let has_grown = cut.end_offset >= earlier.end_offset
            && (trust == Trust::Checked || cut.log_start >= earlier.log_start);
        let is_same = has_grown
            && match trust {
                Trust::Checked => true,
                Trust::Unchecked => self.has(before.last_batch).await?,
                Trust::Lost => false,
            };
        // The archive of a cluster has the only copy of the records that have left the disks.
        let is_only_copy = cut.local_start > cut.log_start && self.round.config.interval.is_some();
        Ok(match (is_same, is_only_copy) {
            (true, _) => end,
            (false, true) => end.min(cut.local_start),
            (false, false) => 0,
        })
    }

    async fn has(&self, mark: Option<BatchMark>) -> Result<bool, ArchiveError> {
        match mark.filter(|mark| mark.last_offset >= self.cut.local_start) {
            None => Ok(true),
            Some(mark) if mark.last_offset >= self.cut.end_offset => Ok(false),
            Some(mark) => {
                let (batches, _) = self.read(mark.last_offset..mark.last_offset + 1).await?;
                Ok(batches.first().map(mark_of) == Some(mark))
            }
        }
    }

    /// Removes the shared extents that are to be written again. Returns the level of the new ones, if they are shared too.
    fn reopen_packed(&self, index: &mut Index<'_>, saved_end: u64) -> Option<u32> {
        let first = index.first_packed();
        let packed = &index.entries[first..];
        let bytes =
            packed.iter().map(|one| one.bytes).sum::<u64>() + estimate_bytes(self.cut, saved_end);
        let oldest = self
            .round
            .now_ms
            .saturating_sub_unsigned(self.round.config.pack_lifetime_ms());
        let is_old = packed
            .first()
            .is_some_and(|one| one.packed_at_ms < Some(oldest));
        if is_old || bytes >= OWN_OBJECT_BYTES || saved_end < self.cut.local_start {
            index.entries.truncate(first);
            return None;
        }
        let mut level = 0;
        while saved_end < self.cut.end_offset
            && let Some(merged) = index.entries[first..].last_chunk::<{ MERGED_EXTENTS - 1 }>()
            && merged.iter().all(|one| one.level <= level)
        {
            index.entries.truncate(index.entries.len() - merged.len());
            level += 1;
        }
        Some(level)
    }

    async fn collect(&self, start: u64) -> Result<Collected, ArchiveError> {
        let mut all = Collected {
            end: start,
            ..Collected::default()
        };
        while all.end < self.cut.end_offset && all.bytes < EXTENT_BYTES {
            let (batches, read) = self.read(all.end..self.cut.end_offset).await?;
            all.deleted_to = Some(read.log_start)
                .filter(|start| *start > all.end)
                .or(all.deleted_to);
            all.bytes += batches
                .iter()
                .map(|one| one.batch.len() as u64)
                .sum::<u64>();
            all.batches.extend(batches);
            all.cleaned_to = all.cleaned_to.max(read.cleaned_to);
            all.end = read
                .next_offset
                .max(read.log_start)
                .min(self.cut.end_offset);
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
        };
        let mut read = self
            .round
            .source
            .read(request)
            .await
            .map_err(ArchiveError::Source)?;
        if read.next_offset <= offsets.start {
            return Err(ArchiveError::Source(format!(
                "a read at offset {} does not advance",
                offsets.start
            )));
        }
        let batches: Result<_, _> = read
            .batches
            .drain(..)
            .map(ArchivedBatch::from_message)
            .collect();
        Ok((
            batches.map_err(|error| ArchiveError::Source(error.to_string()))?,
            read,
        ))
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

/// The size of the records from this offset on, if all on the disks have the same size.
pub(super) fn estimate_bytes(cut: &v1::PartitionCut, offset: u64) -> u64 {
    let local = cut.end_offset.saturating_sub(cut.local_start);
    let wanted = cut.end_offset.saturating_sub(offset).min(local);
    (u128::from(cut.local_bytes) * u128::from(wanted) / u128::from(local.max(1))) as u64
}

pub(super) fn end_of(saved: &SavedPartition) -> u64 {
    saved.cut.as_ref().map_or(0, |cut| cut.end_offset)
}

fn mark_of(last: &ArchivedBatch) -> BatchMark {
    BatchMark {
        last_offset: last.batch.end_offset().get() - 1,
        appended_at_ms: last.appended_at.as_millis(),
    }
}
