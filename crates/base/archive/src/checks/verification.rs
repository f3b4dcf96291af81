//! Reads a part of the records of a point, and collects their damage.

use flotilla_protocol::internal::v1::Damage;
use futures::{StreamExt, stream};

use super::{add_damage, damage_of};
use crate::blob::ObjectName;
use crate::index::{read_extents, saved_partitions};
use crate::{ArchiveError, ArchiveStore, Extent, Point, SavedPartition, read_blob, saved_bytes};

/// Number of partitions that are read at the same time.
const PARTITIONS_MAX: usize = 4;

/// Reads the records in all objects that were written after the point `verified`.
pub async fn verify_additions(
    store: &ArchiveStore,
    point: &Point,
    verified: u64,
) -> Result<Vec<Damage>, ArchiveError> {
    let is_added = |_: &SavedPartition, extent: &Extent| {
        let name = extent
            .blob
            .as_ref()
            .and_then(|blob| ObjectName::parse(&blob.key));
        name.is_some_and(|name| name.point > verified)
    };
    verify(store, point, &is_added, &|_| ()).await
}

/// Reads all records, and the objects without records. `on_progress` gets a percentage.
pub async fn verify_all(
    store: &ArchiveStore,
    point: &Point,
    on_progress: &(dyn Fn(u64) + Sync),
) -> Result<Vec<Damage>, ArchiveError> {
    let mut found = verify(store, point, &|_, _| true, on_progress).await?;
    for blob in point.metadata.iter().chain(&point.bases) {
        if let Err(error) = read_blob(store, blob).await {
            found.push(damage_of(None, error)?);
        }
    }
    Ok(found)
}

/// Reads the records that the disks of the cluster have too. `on_progress` gets a percentage.
pub async fn verify_local(
    store: &ArchiveStore,
    point: &Point,
    on_progress: &(dyn Fn(u64) + Sync),
) -> Result<Vec<Damage>, ArchiveError> {
    let is_local = |saved: &SavedPartition, extent: &Extent| {
        saved
            .cut
            .as_ref()
            .is_some_and(|cut| extent.end_offset > cut.local_start)
    };
    verify(store, point, &is_local, on_progress).await
}

async fn verify(
    store: &ArchiveStore,
    point: &Point,
    is_wanted: &(dyn Fn(&SavedPartition, &Extent) -> bool + Sync),
    on_progress: &(dyn Fn(u64) + Sync),
) -> Result<Vec<Damage>, ArchiveError> {
    let mut total_bytes = 0;
    let mut partitions = Vec::new();
    for (id, saved) in saved_partitions(point) {
        if saved.index.iter().any(|entry| is_wanted(saved, entry)) {
            total_bytes += saved_bytes(saved);
            let reads = read_extents(store, &saved.index, move |extent| is_wanted(saved, extent));
            partitions.push(
                reads
                    .map(move |(extent, read)| (id, extent, read.err()))
                    .boxed(),
            );
        }
    }
    let mut reads = stream::iter(partitions)
        .flatten_unordered(PARTITIONS_MAX)
        .boxed();
    let mut read_bytes = 0;
    let mut found = Vec::new();
    while let Some((id, extent, error)) = reads.next().await {
        if let Some(error) = error {
            add_damage(&mut found, damage_of(Some((id, &extent)), error)?);
        }
        read_bytes += extent.bytes;
        on_progress(100 * read_bytes / total_bytes.max(1));
    }
    Ok(found)
}
