//! Finds, reads and creates the points of an archive. Numbers are big-endian.
//!
//! ```text
//! point = "FLOTILLA"  CRC-32C of the rest:u32  format:u32  length of the message:u64  zstd(Point)
//! ```

use bytes::{Buf, BufMut, Bytes};
use futures::TryStreamExt;

use crate::blob::{FOLDERS, compress, decompress, verify};
use crate::index::covers;
use crate::limits::POINT_BYTES_MAX;
use crate::store::with_retries;
use crate::{ArchiveError, ArchiveStore, Point};

/// The folder of the points.
pub const FOLDER: &str = "points";
/// The version of the backup format.
pub const FORMAT: u32 = 2;
const MAGIC: &[u8] = b"FLOTILLA";
const HEAD_BYTES: usize = 24;
/// With more damaged points at the end, an operator must look at the archive.
const DAMAGED_POINTS_MAX: usize = 3;

/// The numbers of the points that follow `after`, in ascending order.
pub async fn list(store: &ArchiveStore, after: u64) -> Result<Vec<u64>, ArchiveError> {
    let after = (after > 0).then(|| key(after));
    let keys: Vec<_> = with_retries(|| store.list(FOLDER, after.as_deref()).try_collect()).await?;
    let number = |listed: &String| {
        listed
            .split_once('/')?
            .1
            .parse()
            .ok()
            .filter(|number| key(*number) == *listed)
    };
    let mut numbers: Vec<_> = keys.iter().filter_map(number).collect();
    numbers.sort_unstable();
    Ok(numbers)
}

/// The number of objects that were written for points after this one.
pub async fn unreferenced_objects(store: &ArchiveStore, last: u64) -> Result<usize, ArchiveError> {
    let mut count = 0;
    for folder in FOLDERS {
        let after = format!("{folder}/{:012}", last + 1);
        let keys: Vec<_> = with_retries(|| store.list(folder, Some(&after)).try_collect()).await?;
        count += keys.len();
    }
    Ok(count)
}

/// The end of an archive.
#[derive(Default)]
pub struct Head {
    /// The last intact point.
    pub point: Option<Point>,
    /// The number of the last point, or 0. It is greater than that of `point` if that one is damaged.
    pub number: u64,
}

/// Looks at the points that follow `after`.
pub async fn head(store: &ArchiveStore, after: u64) -> Result<Head, ArchiveError> {
    let numbers = list(store, after).await?;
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
    store
        .get(&key(number), None, move |bytes| decode(number, bytes))
        .await
}

/// The last of these points that was written at this time or before. Damaged ones are passed over.
pub async fn last_until(
    store: &ArchiveStore,
    numbers: &[u64],
    time_ms: i64,
) -> Result<Option<Point>, ArchiveError> {
    let (mut open, mut found) = (numbers.to_vec(), None);
    while !open.is_empty() {
        let middle = open.len() / 2;
        match read(store, open.remove(middle)).await {
            Ok(point) if point.written_at_ms <= time_ms => {
                (open, found) = (open.split_off(middle), Some(point))
            }
            Ok(_) => open.truncate(middle),
            Err(error) if error.is_loss() => {}
            Err(error) => return Err(error),
        }
    }
    Ok(found)
}

/// This point if it is a recovery point, or else the last one before it.
pub async fn restorable(store: &ArchiveStore, point: Point) -> Result<Option<Point>, ArchiveError> {
    match point.restorable {
        Some(last) if last.number == point.number => Ok(Some(point)),
        Some(last) => read(store, last.number).await.map(Some),
        None => Ok(None),
    }
}

/// Lets the cluster `origin` continue the archive from the recovery point `from`. The cluster of `head` can then no longer
/// write. Returns the number of the new cluster's recovery.
pub async fn adopt(
    store: &ArchiveStore,
    head: Head,
    from: Point,
    origin: u64,
    now_ms: i64,
) -> Result<u32, ArchiveError> {
    let last = head.point.unwrap_or_else(|| from.clone());
    let mut point = Point {
        number: head.number + 1,
        id: rand::random(),
        origin,
        recovery: last.recovery + u32::from(last.origin != origin),
        written_at_ms: now_ms.max(last.written_at_ms),
        interval_ms: last.interval_ms.max(1),
        forks: last.forks,
        ..from
    };
    for partition in point
        .topics
        .values_mut()
        .flat_map(|topic| &mut topic.partitions)
    {
        let cut = partition.cut.get_or_insert_default();
        cut.open_transactions.clear();
        cut.compaction = 0;
    }
    // A point is never overwritten, so one that the store has damaged uses up its number.
    let last_number = last.number + DAMAGED_POINTS_MAX as u64;
    loop {
        let mut fork = point.clone();
        fork.forks.push(point.number);
        fork.restorable.get_or_insert_default().number = point.number;
        match create(store, fork).await {
            Err(ArchiveError::Damaged { .. }) if point.number < last_number => point.number += 1,
            created => return Ok(created?.recovery),
        }
    }
}

/// Fails if another writer has created a point with this number.
pub(crate) async fn create(store: &ArchiveStore, point: Point) -> Result<Point, ArchiveError> {
    let (number, id, key) = (point.number, point.id, key(point.number));
    let bytes = tokio::task::spawn_blocking(move || encode(&point)).await??;
    store.create(&key, bytes).await?;
    let stored = Some(read(store, number).await?);
    stored
        .filter(|stored| stored.id == id)
        .ok_or(ArchiveError::Conflict { key })
}

pub(crate) fn key(number: u64) -> String {
    format!("{FOLDER}/{number:012}")
}

fn encode(point: &Point) -> Result<Bytes, ArchiveError> {
    let message = point.to_bytes();
    if message.len() > POINT_BYTES_MAX {
        let reason = format!(
            "a recovery point would exceed {POINT_BYTES_MAX} bytes: delete unused groups and topics"
        );
        return Err(ArchiveError::Invalid(reason));
    }
    let mut checked = Vec::new();
    checked.put_u32(FORMAT);
    checked.put_u64(message.len() as u64);
    checked.extend(compress(&message));
    Ok([MAGIC, &crc32c::crc32c(&checked).to_be_bytes(), &checked]
        .concat()
        .into())
}

pub(crate) fn decode(number: u64, mut bytes: Bytes) -> Result<Point, ArchiveError> {
    let key = key(number);
    if bytes.len() < HEAD_BYTES || bytes.split_to(MAGIC.len()) != MAGIC {
        return Err(ArchiveError::damaged(&key, "it has no header"));
    }
    let checksum = bytes.get_u32();
    verify(&key, &bytes, checksum)?;
    let (format, length) = (bytes.get_u32(), bytes.get_u64());
    if format != FORMAT {
        return Err(ArchiveError::Invalid(format!(
            "the backup has format {format}, and this release reads up to {FORMAT}: use the release that wrote it, or a later one"
        )));
    }
    let point = Point::from_bytes(&decompress(&key, &bytes, length)?);
    let point = point.filter(|point| point.number == number && is_covered(point));
    point.ok_or_else(|| ArchiveError::damaged(&key, "its content is inconsistent"))
}

fn is_covered(point: &Point) -> bool {
    let mut partitions = point.topics.values().flat_map(|topic| &topic.partitions);
    partitions.all(|one| {
        one.cut
            .as_ref()
            .is_some_and(|cut| covers(&one.index, cut.log_start, cut.end_offset))
    })
}
