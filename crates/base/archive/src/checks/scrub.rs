//! Reads single extents of a point: one after the other, or those that are said to be damaged.

use flotilla_protocol::internal::v1::{Damage, ScrubPosition};
use flotilla_types::PartitionId;

use super::{damage_of, partition_of};
use crate::index::{expand, saved_partitions};
use crate::{ArchiveError, ArchiveStore, Extent, Point, read_blob, read_extent, saved_in};

/// The result of one step of the scrub.
#[derive(Debug, Default)]
pub struct Scrubbed {
    /// `None` when the scrub has read everything.
    pub next: Option<ScrubPosition>,
    pub bytes: u64,
    pub damage: Option<Damage>,
}

/// The extent at an offset.
enum Located {
    Deleted,
    Extent(Extent),
    PageLost(Damage),
}

/// Reads the first extent from this position on. After the last one, it reads the objects without records.
pub async fn scrub_next(
    store: &ArchiveStore,
    point: &Point,
    position: ScrubPosition,
) -> Result<Scrubbed, ArchiveError> {
    for (id, saved) in saved_partitions(point) {
        let (offset, limit) = match (id.topic.get(), id.index.get()) {
            here if here < (position.topic_id, position.partition) => continue,
            here if here == (position.topic_id, position.partition) => {
                (position.offset, position.end_offset)
            }
            _ => (0, None),
        };
        let limit = limit.unwrap_or_else(|| saved.index.last().map_or(0, |last| last.end_offset));
        if offset >= limit {
            continue;
        }
        let (end_offset, bytes, damage) = match locate(store, point, id, offset).await? {
            Located::Deleted => continue,
            Located::PageLost(damage) => (damage.end_offset, 0, Some(damage)),
            Located::Extent(extent) => (
                extent.end_offset,
                extent.bytes,
                read(store, id, &extent).await?,
            ),
        };
        let next = ScrubPosition {
            topic_id: id.topic.get(),
            partition: id.index.get(),
            offset: end_offset,
            end_offset: Some(limit),
        };
        return Ok(Scrubbed {
            next: Some(next),
            bytes,
            damage,
        });
    }
    let mut scrubbed = Scrubbed::default();
    for blob in point.metadata.iter().chain(&point.bases) {
        scrubbed.bytes += blob.length;
        if let Err(error) = read_blob(store, blob).await {
            scrubbed.damage = Some(damage_of(None, error)?);
        }
    }
    Ok(scrubbed)
}

/// Reads the last byte of each base of the point. A writer has them in memory, and would not notice their loss.
pub async fn find_lost_base(
    store: &ArchiveStore,
    point: &Point,
) -> Result<Option<Damage>, ArchiveError> {
    for blob in &point.bases {
        let end = blob.position + blob.length;
        if let Err(error) = store
            .get(
                &blob.key,
                Some(end.saturating_sub(1)..end),
                futures::future::ok,
            )
            .await
        {
            return damage_of(None, error).map(Some);
        }
    }
    Ok(None)
}

/// The damage with its whole range of offsets, if this point still needs the object. It may have been found in an earlier one.
pub async fn confirm(
    store: &ArchiveStore,
    point: &Point,
    damage: Damage,
) -> Result<Option<Damage>, ArchiveError> {
    let Some(id) = partition_of(&damage) else {
        let mut blobs = point.metadata.iter().chain(&point.bases);
        return Ok(blobs.any(|blob| blob.key == damage.key).then_some(damage));
    };
    Ok(match locate(store, point, id, damage.start_offset).await? {
        Located::Deleted => None,
        Located::PageLost(damage) => Some(damage),
        Located::Extent(extent) => {
            let key = extent.blob.as_ref().map_or("", |blob| &blob.key);
            (key == damage.key).then_some(Damage {
                start_offset: extent.start_offset,
                end_offset: extent.end_offset,
                ..damage
            })
        }
    })
}

/// Whether the records can be read again, for example because their object was put back.
pub async fn is_mended(
    store: &ArchiveStore,
    point: &Point,
    damage: &Damage,
) -> Result<bool, ArchiveError> {
    let Some(id) = partition_of(damage) else {
        return Ok(false);
    };
    Ok(match locate(store, point, id, damage.start_offset).await? {
        Located::Deleted => true,
        Located::PageLost(_) => false,
        Located::Extent(extent) => read(store, id, &extent).await?.is_none(),
    })
}

async fn read(
    store: &ArchiveStore,
    id: PartitionId,
    extent: &Extent,
) -> Result<Option<Damage>, ArchiveError> {
    match read_extent(store, extent).await {
        Ok(_) => Ok(None),
        Err(error) => damage_of(Some((id, extent)), error).map(Some),
    }
}

/// The first extent that ends after this offset.
async fn locate(
    store: &ArchiveStore,
    point: &Point,
    id: PartitionId,
    offset: u64,
) -> Result<Located, ArchiveError> {
    let mut entries = saved_in(point, id)
        .into_iter()
        .flat_map(|saved| &saved.index);
    let Some(entry) = entries.find(|entry| entry.end_offset > offset) else {
        return Ok(Located::Deleted);
    };
    match expand(store, entry).await {
        Ok(extents) => {
            let found = extents
                .into_iter()
                .find(|extent| extent.end_offset > offset);
            Ok(found.map_or(Located::Deleted, Located::Extent))
        }
        Err(error) => damage_of(Some((id, entry)), error).map(Located::PageLost),
    }
}
