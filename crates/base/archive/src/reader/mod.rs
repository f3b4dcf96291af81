//! Reads records by offset from the archive of a running cluster. All futures can be cancelled; their downloads go on.

mod cache;
mod download;

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use flotilla_types::PartitionId;
use parking_lot::Mutex;

use self::cache::Cache;
use self::download::Download;
use crate::index::{decode_page, final_end, is_page, overlapping, saved_end, saved_in};
use crate::points::Owner;
use crate::{
    ArchiveError, ArchiveStore, ArchivedBatch, Extent, Point, SavedPartition, block, points,
};

/// Number of extents that are downloaded ahead of a reader.
const EXTENTS_AHEAD: usize = 8;
/// The last point is read again after this time, or if it lacks something.
const POINT_AGE_MAX: Duration = Duration::from_secs(300);
const POINT_AGE_MIN: Duration = Duration::from_millis(50);
/// This fraction of the memory is for pages.
const PAGES_DIVISOR: usize = 8;

pub struct Reader {
    store: ArchiveStore,
    blocks: Cache,
    pages: Cache,
    head: Mutex<Option<Download<Option<Arc<Point>>>>>,
    /// The number of the last point that was read.
    known: Arc<AtomicU64>,
}

impl Reader {
    pub fn new(store: ArchiveStore, memory_bytes: usize) -> Self {
        let for_pages = memory_bytes / PAGES_DIVISOR;
        Self {
            blocks: Cache::new(store.clone(), memory_bytes - for_pages),
            pages: Cache::new(store.clone(), for_pages),
            head: Mutex::default(),
            known: Arc::default(),
            store,
        }
    }

    /// A recent point of this cluster. If it is not `sufficient`, it is the last one.
    pub async fn point(
        &self,
        owner: &Owner,
        sufficient: impl Fn(&Point) -> bool,
    ) -> Result<Arc<Point>, ArchiveError> {
        let known = self.head(owner, POINT_AGE_MAX).wait().await?;
        let point = match known.filter(|known| owner.has_written(known) && sufficient(known)) {
            Some(known) => Some(known),
            None => self.head(owner, POINT_AGE_MIN).wait().await?,
        };
        match point {
            Some(point) if owner.has_written(&point) => Ok(point),
            Some(point) if point.origin != owner.origin => Err(ArchiveError::Foreign),
            _ => Err(ArchiveError::NoOwnPoint),
        }
    }

    /// The size of the extents with these offsets, or more.
    pub async fn bytes(
        &self,
        owner: &Owner,
        id: PartitionId,
        offsets: Range<u64>,
    ) -> Result<u64, ArchiveError> {
        let point = self.covering(owner, id, &offsets).await?;
        Ok(entries(&point, id, &offsets)
            .iter()
            .map(|entry| entry.bytes)
            .sum())
    }

    /// The next batches of a range that has left the disks, and the offset after them. It is not greater than the end of the range.
    pub async fn read(
        &self,
        owner: &Owner,
        id: PartitionId,
        offsets: Range<u64>,
        bytes_max: usize,
    ) -> Result<(Vec<ArchivedBatch>, u64), ArchiveError> {
        match self.read_once(owner, id, offsets.clone(), bytes_max).await {
            // The records may have been written again elsewhere.
            Err(error) if error.is_loss() => {
                self.head(owner, Duration::from_secs(1)).wait().await?;
                self.read_once(owner, id, offsets, bytes_max).await
            }
            read => read,
        }
    }

    /// The end of the archived records around an offset that is also on a disk. `None` if the archive lacks it. A record that a
    /// compaction has left counts only if it was saved after that `run`.
    pub async fn copy_end(
        &self,
        owner: &Owner,
        id: PartitionId,
        offset: u64,
        run: Option<u64>,
    ) -> Result<Option<u64>, ArchiveError> {
        let end_in = |point: &Point| {
            let saved = saved_in(point, id)?;
            let offsets = saved.index.first()?.start_offset..final_end(saved);
            let compaction = saved.cut.as_ref()?.compaction;
            let is_same = run.is_none_or(|run| run == compaction);
            (is_same && offsets.contains(&offset)).then_some(offsets.end)
        };
        let point = self.point(owner, |point| end_in(point).is_some()).await?;
        // A recovery may have assigned the offsets again.
        if point.recovery != owner.recovery {
            return Err(ArchiveError::NoOwnPoint);
        }
        Ok(end_in(&point))
    }

    /// The offsets that are lost together with the first one of the range: those of its extent or its page, and of the next ones
    /// that are in the same missing object.
    pub async fn lost_with(
        &self,
        owner: &Owner,
        id: PartitionId,
        offsets: Range<u64>,
        error: &ArchiveError,
    ) -> Result<Range<u64>, ArchiveError> {
        let point = self.covering(owner, id, &offsets).await?;
        let is_missing = |extent: &Extent| matches!((error, &extent.blob), (ArchiveError::Missing { key }, Some(blob)) if *key == blob.key);
        let mut lost: Option<Range<u64>> = None;
        'entries: for entry in entries(&point, id, &offsets) {
            let extents = match self.expand(entry).await {
                Err(error) if error.is_loss() => vec![entry.clone()],
                extents => extents?,
            };
            for extent in overlapping(&extents, &offsets) {
                match &mut lost {
                    None => lost = Some(extent.start_offset..extent.end_offset),
                    Some(lost) if is_missing(extent) => lost.end = extent.end_offset,
                    Some(_) => break 'entries,
                }
            }
        }
        let lost = lost.unwrap_or_else(|| offsets.clone());
        Ok(lost.start..lost.end.min(offsets.end))
    }

    /// The start of the first extent in the range that may have a record with this timestamp or a later one.
    pub async fn seek(
        &self,
        owner: &Owner,
        id: PartitionId,
        offsets: Range<u64>,
        timestamp_ms: i64,
    ) -> Result<u64, ArchiveError> {
        let may_have =
            |one: &Extent| one.end_offset > offsets.start && one.max_timestamp_ms >= timestamp_ms;
        let point = self.covering(owner, id, &offsets).await?;
        for entry in entries(&point, id, &offsets) {
            if may_have(entry)
                && let Some(found) = self.expand(entry).await?.into_iter().find(may_have)
            {
                return Ok(found.start_offset.clamp(offsets.start, offsets.end));
            }
        }
        Ok(offsets.end)
    }

    /// The offset up to which whole extents of the range were appended before this time.
    pub async fn expired_end(
        &self,
        owner: &Owner,
        id: PartitionId,
        offsets: Range<u64>,
        oldest_ms: i64,
    ) -> Result<u64, ArchiveError> {
        let point = self.covering(owner, id, &offsets).await?;
        let mut end = offsets.start;
        for entry in entries(&point, id, &offsets) {
            if is_page(entry) && entry.first_appended_at_ms >= oldest_ms {
                break;
            }
            for extent in self.expand(entry).await? {
                if extent.appended_at_ms >= oldest_ms {
                    return Ok(end.min(offsets.end));
                }
                // An extent of aborted records has no time, and a consumer may be there. It expires with the next one.
                if extent.record_count > 0 {
                    end = end.max(extent.end_offset);
                }
            }
        }
        Ok(end.min(offsets.end))
    }

    /// The end of the last extent after which the range still has this many bytes, or 0.
    pub async fn surplus_end(
        &self,
        owner: &Owner,
        id: PartitionId,
        offsets: Range<u64>,
        mut bytes_left: u64,
    ) -> Result<u64, ArchiveError> {
        let point = self.covering(owner, id, &offsets).await?;
        let end = offsets.end;
        for entry in entries(&point, id, &offsets).iter().rev() {
            if entry.end_offset <= end && entry.bytes < bytes_left {
                bytes_left -= entry.bytes;
                continue;
            }
            for extent in self
                .expand(entry)
                .await?
                .iter()
                .rev()
                .filter(|one| one.end_offset <= end)
            {
                if bytes_left == 0 {
                    return Ok(extent.end_offset);
                }
                bytes_left = bytes_left.saturating_sub(extent.bytes);
            }
        }
        Ok(0)
    }

    async fn read_once(
        &self,
        owner: &Owner,
        id: PartitionId,
        offsets: Range<u64>,
        bytes_max: usize,
    ) -> Result<(Vec<ArchivedBatch>, u64), ArchiveError> {
        let point = self.covering(owner, id, &offsets).await?;
        let mut extents = Vec::new();
        for entry in entries(&point, id, &offsets) {
            if extents.len() > EXTENTS_AHEAD || !extents.is_empty() && is_page(entry) {
                break;
            }
            let all = self.expand(entry).await?;
            extents.extend(
                overlapping(&all, &offsets)
                    .iter()
                    .take(EXTENTS_AHEAD + 1)
                    .cloned(),
            );
        }
        let Some((first, ahead)) = extents.split_first_mut() else {
            return Ok((Vec::new(), offsets.end));
        };
        (first.start_offset, first.end_offset) = (offsets.start, first.end_offset.min(offsets.end));
        let Some(blob) = &first.blob else {
            return Ok((Vec::new(), first.end_offset));
        };
        let mut batches = block::decode(first, self.blocks.get(blob).wait().await?)?;
        // A caller that wants a single batch only looks something up.
        for blob in ahead
            .iter()
            .filter_map(|one| one.blob.as_ref())
            .filter(|_| bytes_max > 1)
        {
            self.blocks.read_ahead(blob);
        }
        let mut bytes = 0;
        let surplus = batches.iter().position(|one| {
            bytes += one.batch.len();
            bytes > bytes_max && bytes > one.batch.len()
        });
        let Some(surplus) = surplus else {
            if bytes_max > 1 {
                self.blocks.release(blob);
            }
            return Ok((batches, first.end_offset));
        };
        let next = batches[surplus].batch.base_offset().get();
        batches.truncate(surplus);
        Ok((batches, next))
    }

    async fn covering(
        &self,
        owner: &Owner,
        id: PartitionId,
        offsets: &Range<u64>,
    ) -> Result<Arc<Point>, ArchiveError> {
        let covers = |point: &Point, end_of: fn(&SavedPartition) -> u64| {
            saved_in(point, id).is_some_and(|saved| {
                let first = saved.index.first();
                first.is_some_and(|first| first.start_offset <= offsets.start)
                    && end_of(saved) >= offsets.end
            })
        };
        let point = self.point(owner, |point| covers(point, final_end)).await?;
        // This is the last point if it does not suffice. A recovery since then has aborted its open transactions.
        let is_recovered = point.recovery < owner.recovery;
        if covers(&point, if is_recovered { saved_end } else { final_end }) {
            return Ok(point);
        }
        Err(ArchiveError::NotArchived {
            offset: offsets.start,
        })
    }

    async fn expand(&self, entry: &Extent) -> Result<Vec<Extent>, ArchiveError> {
        match entry.blob.as_ref().filter(|_| is_page(entry)) {
            Some(blob) => decode_page(entry, &self.pages.get(blob).wait().await?),
            None => Ok(vec![entry.clone()]),
        }
    }

    /// The last point of the cluster, or else that of another one.
    fn head(&self, owner: &Owner, age_max: Duration) -> Download<Option<Arc<Point>>> {
        let mut head = self.head.lock();
        head.take_if(|head| head.is_outdated(age_max));
        let start = || {
            let store = self.store.clone();
            let known = Arc::clone(&self.known);
            let owner = owner.clone();
            Download::start(async move {
                let after = known.load(Ordering::Relaxed).saturating_sub(1);
                let mut point = points::head(&store, after).await?.point;
                let number = point.as_ref().map_or(0, |point| point.number);
                known.store(number, Ordering::Relaxed);
                if point
                    .as_ref()
                    .is_some_and(|point| !owner.has_written(point))
                {
                    point = points::last_own(&store, &owner).await?.or(point);
                }
                Ok(point.map(Arc::new))
            })
        };
        head.get_or_insert_with(start).clone()
    }
}

fn entries<'a>(point: &'a Point, id: PartitionId, offsets: &Range<u64>) -> &'a [Extent] {
    saved_in(point, id).map_or(&[], |saved| overlapping(&saved.index, offsets))
}
