//! Finds, reads and creates the points of an archive.

pub(crate) mod codec;
pub(crate) mod history;
mod listing;
mod owner;
mod search;
mod takeover;

use bytes::Bytes;
use flotilla_protocol::internal::v1::PatchLayer;
use futures::future::try_join_all;
use tokio::task::spawn_blocking;

use self::codec::Stored;
pub use self::history::{oldest_kept_ms, steady_ms};
pub use self::listing::{list, unreferenced_objects};
pub use self::owner::{Author, Owner, continued_point, last_own};
pub(crate) use self::search::last_where;
pub use self::search::{Found, at_time};
pub(crate) use self::takeover::settle;
pub use self::takeover::{Successor, adopt, contest, is_takeover, next_recovery};
use crate::{ArchiveError, ArchiveStore, Point, read_blob};

/// The folder of the points.
pub const FOLDER: &str = "points";
/// The version of the backup format. A continuous backup also has points of format 3.
pub const FORMAT: u32 = 2;
/// With more damaged points at the end, an operator must look at the archive.
const DAMAGED_POINTS_MAX: usize = 3;

/// The end of an archive.
#[derive(Clone, Debug, Default)]
pub struct Head {
    /// The last intact point.
    pub point: Option<Point>,
    /// The number of the last point, or 0. It is greater than that of `point` if that one is damaged.
    pub number: u64,
}

/// Looks at the points that follow `after`.
pub async fn head(store: &ArchiveStore, after: u64) -> Result<Head, ArchiveError> {
    let numbers = listing::list_last(store, after).await?;
    let number = numbers.last().copied().unwrap_or(after);
    for (nth, listed) in numbers.into_iter().rev().enumerate() {
        match read(store, listed).await {
            Err(error) if error.is_loss() && nth < DAMAGED_POINTS_MAX => {}
            point => {
                return Ok(Head {
                    point: Some(point?),
                    number,
                });
            }
        }
    }
    Ok(Head {
        point: None,
        number,
    })
}

pub async fn read(store: &ArchiveStore, number: u64) -> Result<Point, ArchiveError> {
    let unpack = |bytes| async move { spawn_blocking(move || codec::unpack(number, bytes)).await? };
    match store.get(&key(number), None, unpack).await? {
        Stored::Whole(message) => spawn_blocking(move || codec::decode(number, &message)).await?,
        Stored::Patch(patch) => {
            let base = read_base(store, number, &patch.layers).await?;
            spawn_blocking(move || codec::decode_patch(number, patch, &base)).await?
        }
    }
}

/// The point with this number, if it has this ID.
pub async fn read_exactly(
    store: &ArchiveStore,
    number: u64,
    id: u64,
) -> Result<Option<Point>, ArchiveError> {
    match read(store, number).await {
        Ok(point) => Ok(Some(point).filter(|point| point.id == id)),
        Err(ArchiveError::Missing { .. }) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Whether the point with this number has this ID. It reads no base.
pub async fn exists(store: &ArchiveStore, number: u64, id: u64) -> Result<bool, ArchiveError> {
    let read_id = move |bytes| match codec::unpack(number, bytes)? {
        Stored::Whole(message) => codec::decode(number, &message).map(|point| point.id),
        Stored::Patch(patch) => Ok(patch.id),
    };
    let decode = |bytes| async move { spawn_blocking(move || read_id(bytes)).await? };
    match store.get(&key(number), None, decode).await {
        Err(ArchiveError::Missing { .. }) => Ok(false),
        found => Ok(found? == id),
    }
}

/// This point if it is a recovery point, or else the last one before it.
pub async fn restorable(store: &ArchiveStore, point: Point) -> Result<Option<Point>, ArchiveError> {
    match point.restorable {
        Some(last) if last.number == point.number => Ok(Some(point)),
        Some(last) => read(store, last.number).await.map(Some),
        None => Ok(None),
    }
}

/// Stores a point as a whole. Fails if another writer has created one with this number.
pub(crate) async fn create(store: &ArchiveStore, mut point: Point) -> Result<Point, ArchiveError> {
    point.bases.clear();
    let number = point.number;
    let id = point.id;
    let encode = move || codec::message_of(&point).map(|message| codec::encode(&message));
    create_encoded(store, number, id, spawn_blocking(encode).await??).await
}

/// Returns the point as it was read back.
pub(crate) async fn create_encoded(
    store: &ArchiveStore,
    number: u64,
    id: u64,
    bytes: Bytes,
) -> Result<Point, ArchiveError> {
    let key = key(number);
    store.create(&key, bytes).await?;
    let stored = read(store, number).await?;
    if stored.id != id {
        return Err(ArchiveError::Conflict { key });
    }
    Ok(stored)
}

pub(crate) fn key(number: u64) -> String {
    format!("{FOLDER}/{number:012}")
}

async fn read_base(
    store: &ArchiveStore,
    number: u64,
    layers: &[PatchLayer],
) -> Result<Bytes, ArchiveError> {
    let cached = store.cached_base().lock().clone();
    if let Some((_, base)) = cached.filter(|(top, _)| layers.last() == Some(top)) {
        return Ok(base);
    }
    let patches = try_join_all(layers.iter().map(|layer| read_layer(store, number, layer))).await?;
    let base = spawn_blocking(move || codec::stack(number, &patches)).await??;
    *store.cached_base().lock() = layers.last().map(|top| (top.clone(), base.clone()));
    Ok(base)
}

/// The first intact copy.
async fn read_layer(
    store: &ArchiveStore,
    number: u64,
    layer: &PatchLayer,
) -> Result<Bytes, ArchiveError> {
    let mut read = Err(ArchiveError::damaged(&key(number), "it has no base"));
    for copy in &layer.copies {
        if read.as_ref().is_err_and(ArchiveError::is_loss) {
            read = read_blob(store, copy).await;
        }
    }
    read
}
