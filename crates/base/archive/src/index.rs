//! The index of a partition: extents in the order of their offsets. Older ones are in pages, so that a point stays small.

use std::ops::Range;

use bytes::Bytes;
use flotilla_protocol::internal::v1::IndexPage;
use flotilla_protocol::v1::PartitionCut;
use flotilla_types::{PartitionId, PartitionIndex, TopicId};
use futures::StreamExt;
use futures::stream::{self, BoxStream};

use crate::blob::{INDEX, NewObject};
use crate::{
    ArchiveError, ArchiveStore, ArchivedBatch, Extent, Point, SavedPartition, read_blob,
    read_extent,
};

/// A partition with more extents in its own objects moves them to a page.
const INLINE_EXTENTS_MAX: usize = if cfg!(test) { 2 } else { 16 };
const PAGE_EXTENTS_MAX: usize = if cfg!(test) { 4 } else { 1_024 };
/// Number of extents of a partition that are downloaded at the same time.
const EXTENTS_AHEAD: usize = 3;

/// An index that is changed for the point with this number.
#[derive(Clone)]
pub(crate) struct Index<'a> {
    pub(crate) store: &'a ArchiveStore,
    pub(crate) point: u64,
    pub(crate) entries: Vec<Extent>,
}

impl Index<'_> {
    pub(crate) fn end(&self) -> Option<u64> {
        self.entries.last().map(|last| last.end_offset)
    }

    /// The position of the first extent in a shared object.
    pub(crate) fn first_packed(&self) -> usize {
        self.entries
            .partition_point(|one| one.packed_at_ms.is_none())
    }

    /// Leaves the extents in their shared objects for good, because they may be unreadable.
    pub(crate) fn keep_packed(&mut self) {
        for entry in &mut self.entries {
            entry.packed_at_ms = None;
        }
    }

    /// Removes the offsets from `end` on.
    pub(crate) async fn truncate(&mut self, end: u64) -> Result<(), ArchiveError> {
        while let Some(mut last) = self.entries.pop_if(|last| last.end_offset > end) {
            if last.start_offset >= end {
                continue;
            }
            if is_page(&last)
                && let Some(extents) = self.unless_lost(&last).await?
            {
                self.entries.extend(extents);
            } else {
                last.end_offset = end;
                self.entries.push(last);
            }
        }
        Ok(())
    }

    /// Removes the offsets below `start`.
    pub(crate) async fn trim(&mut self, start: u64) -> Result<(), ArchiveError> {
        drop_below(&mut self.entries, start);
        if let Some(page) = self
            .entries
            .first()
            .filter(|first| is_page(first) && first.first_end_offset <= start)
            && let Some(left) = self.unless_lost(page).await?
        {
            self.entries[0] = self.write_page(&left).await?;
        }
        Ok(())
    }

    /// Replaces the records at these offsets with a gap.
    pub(crate) async fn clear(&mut self, offsets: Range<u64>) -> Result<(), ArchiveError> {
        let present = overlapping(&self.entries, &offsets);
        let Some((first, last)) = present.first().zip(present.last()) else {
            return Ok(());
        };
        let gap = Extent {
            start_offset: offsets.start.max(first.start_offset),
            end_offset: offsets.end.min(last.end_offset),
            packed_at_ms: first.packed_at_ms,
            level: first.level,
            ..Extent::default()
        };
        let mut later = self.clone();
        later.trim(gap.end_offset).await?;
        self.truncate(gap.start_offset).await?;
        self.entries.push(gap);
        self.append(later.entries).await
    }

    /// Moves extents to pages if there are many. The newest one stays, because an open transaction may shorten it.
    pub(crate) async fn fold(&mut self) -> Result<(), ArchiveError> {
        let (mut start, end) = (self.entries.partition_point(is_page), self.first_packed());
        if end <= start + INLINE_EXTENTS_MAX {
            return Ok(());
        }
        let mut folded = self.entries[start..end - 1].to_vec();
        if let Some(page) = self.entries[..start].last()
            && (page.extent_count as usize) < PAGE_EXTENTS_MAX
            && let Some(earlier) = self.unless_lost(page).await?
        {
            folded.splice(..0, earlier);
            start -= 1;
        }
        let mut pages = Vec::new();
        for extents in folded.chunks(PAGE_EXTENTS_MAX) {
            pages.push(self.write_page(extents).await?);
        }
        self.entries.splice(start..end - 1, pages);
        Ok(())
    }

    /// Adds the entries that follow. No extent may precede a page.
    pub(crate) async fn append(&mut self, later: Vec<Extent>) -> Result<(), ArchiveError> {
        if later.first().is_some_and(is_page) {
            let inline = self
                .entries
                .split_off(self.entries.partition_point(is_page));
            for extents in inline.chunks(PAGE_EXTENTS_MAX) {
                let page = self.write_page(extents).await?;
                self.entries.push(page);
            }
        }
        self.entries.extend(later);
        Ok(())
    }

    /// The extents of a page. A lost one stays in the index for the sweep to report, and does not hold up newer records.
    async fn unless_lost(&self, page: &Extent) -> Result<Option<Vec<Extent>>, ArchiveError> {
        match expand(self.store, page).await {
            Err(error) if error.is_loss() => Ok(None),
            extents => extents.map(Some),
        }
    }

    async fn write_page(&self, extents: &[Extent]) -> Result<Extent, ArchiveError> {
        let page = IndexPage {
            extents: extents.to_vec(),
        };
        let blob = NewObject::new(INDEX, self.point)
            .write(self.store, page.to_bytes())
            .await?;
        let (first, last) = (&extents[0], &extents[extents.len() - 1]);
        let newest = |time: fn(&Extent) -> i64| extents.iter().map(time).fold(i64::MIN, i64::max);
        Ok(Extent {
            start_offset: first.start_offset,
            end_offset: last.end_offset,
            blob: Some(blob),
            bytes: extents.iter().map(|one| one.bytes).sum(),
            record_count: extents.iter().map(|one| one.record_count).sum(),
            appended_at_ms: newest(|one| one.appended_at_ms),
            max_timestamp_ms: newest(|one| one.max_timestamp_ms),
            extent_count: extents.len() as u32,
            first_end_offset: first.end_offset,
            first_appended_at_ms: first.appended_at_ms,
            ..Extent::default()
        })
    }
}

pub fn saved_in(point: &Point, id: PartitionId) -> Option<&SavedPartition> {
    point
        .topics
        .get(&id.topic.get())?
        .partitions
        .get(id.index.get() as usize)
}

/// In the order of their IDs.
pub fn saved_partitions(point: &Point) -> impl Iterator<Item = (PartitionId, &SavedPartition)> {
    point.topics.iter().flat_map(|(topic, saved)| {
        let id = |index| PartitionId {
            topic: TopicId::new(*topic),
            index: PartitionIndex::new(index),
        };
        (0..).map(id).zip(&saved.partitions)
    })
}

/// The size of the records, before compression.
pub fn saved_bytes(partition: &SavedPartition) -> u64 {
    partition.index.iter().map(|entry| entry.bytes).sum()
}

pub(crate) fn overlapping<'a>(entries: &'a [Extent], offsets: &Range<u64>) -> &'a [Extent] {
    let entries = &entries[entries.partition_point(|one| one.end_offset <= offsets.start)..];
    &entries[..entries.partition_point(|one| one.start_offset < offsets.end)]
}

pub(crate) fn saved_end(partition: &SavedPartition) -> u64 {
    partition.cut.as_ref().map_or(0, |cut| cut.end_offset)
}

/// The offset below which no later point has other records: all transactions there had ended.
pub fn final_end(partition: &SavedPartition) -> u64 {
    partition.cut.as_ref().map_or(0, stable_end)
}

pub(crate) fn stable_end(cut: &PartitionCut) -> u64 {
    let firsts = cut.open_transactions.values().copied();
    firsts.fold(cut.end_offset, u64::min)
}

/// Reads the extents of an index in order. An extent or a page that is not wanted has no batches, and a lost page stands for all
/// its extents.
pub(crate) fn read_extents<'a>(
    store: &'a ArchiveStore,
    index: &'a [Extent],
    is_wanted: impl Fn(&Extent) -> bool + Copy + Send + Sync + 'a,
) -> BoxStream<'a, (Extent, Result<Vec<ArchivedBatch>, ArchiveError>)> {
    let expanded = stream::iter(index).then(move |entry| async move {
        if !is_wanted(entry) {
            return vec![(entry.clone(), None)];
        }
        match expand(store, entry).await {
            Ok(extents) => extents.into_iter().map(|extent| (extent, None)).collect(),
            Err(error) => vec![(entry.clone(), Some(error))],
        }
    });
    let reads = expanded
        .flat_map(stream::iter)
        .map(move |(extent, page_error)| async move {
            let batches = match page_error {
                Some(error) => Err(error),
                None if is_wanted(&extent) => read_extent(store, &extent).await,
                None => Ok(Vec::new()),
            };
            (extent, batches)
        });
    reads.buffered(EXTENTS_AHEAD).boxed()
}

pub(crate) const fn is_page(entry: &Extent) -> bool {
    entry.extent_count > 0
}

pub(crate) async fn expand(
    store: &ArchiveStore,
    entry: &Extent,
) -> Result<Vec<Extent>, ArchiveError> {
    match entry.blob.as_ref().filter(|_| is_page(entry)) {
        Some(blob) => decode_page(entry, &read_blob(store, blob).await?),
        None => Ok(vec![entry.clone()]),
    }
}

pub(crate) fn decode_page(page: &Extent, bytes: &Bytes) -> Result<Vec<Extent>, ArchiveError> {
    let mut extents = IndexPage::from_bytes(bytes).unwrap_or_default().extents;
    drop_below(&mut extents, page.start_offset);
    // A page is shortened while it is lost.
    extents.retain(|extent| extent.start_offset < page.end_offset);
    if let Some(last) = extents.last_mut() {
        last.end_offset = last.end_offset.min(page.end_offset);
    }
    if extents.is_empty() || !covers(&extents, page.start_offset, page.end_offset) {
        let key = page.blob.as_ref().map_or("", |blob| &blob.key);
        return Err(ArchiveError::damaged(key, "its offsets have a hole"));
    }
    Ok(extents)
}

/// Whether the entries have exactly these offsets.
pub(crate) fn covers(entries: &[Extent], start: u64, end: u64) -> bool {
    let follow = |next, one: &Extent| {
        (one.start_offset == next && next < one.end_offset).then_some(one.end_offset)
    };
    entries.iter().try_fold(start, follow) == Some(end)
}

fn drop_below(entries: &mut Vec<Extent>, start: u64) {
    entries.retain(|one| one.end_offset > start);
    if let Some(first) = entries.first_mut() {
        first.start_offset = first.start_offset.max(start);
        first.record_count = first
            .record_count
            .min(first.end_offset.saturating_sub(first.start_offset));
    }
}
