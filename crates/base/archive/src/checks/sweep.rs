//! Compares the objects of an archive with the references to them.
//!
//! A key has the number of the first point that can refer to its object, and an object that a point has dropped never comes
//! back, except in a fork. So the oldest point that is kept, and the forks after it, decide about all older objects.

use std::collections::BTreeMap;
use std::path::Path;
use std::{fs, io, slice};

use flotilla_protocol::internal::v1::Damage;
use futures::{FutureExt, TryStreamExt};

use super::damage_of;
use super::references::{Pass, References, visit};
use crate::blob::{FOLDERS, ObjectName};
use crate::store::KEYS_PER_REQUEST;
use crate::{ArchiveError, ArchiveStore, Point, points};

/// Its deletion shows that the writer has the right to delete, long before the first point expires.
const UNUSED_KEY: &str = "no-such-object";

/// Deletes the points that no restore to the [steady time](points::steady_ms) `oldest_ms` or a later one needs, and all objects
/// that only they refer to. Returns the number of the first point that is left, or 0 if none has expired.
pub async fn sweep(
    store: &ArchiveStore,
    last: &Point,
    oldest_ms: i64,
) -> Result<u64, ArchiveError> {
    if let Some(directory) = store.directory().map(Path::to_owned) {
        let number = last.number;
        let deleted = tokio::task::spawn_blocking(move || delete_partial_files(&directory, number));
        let failed =
            |error| ArchiveError::Unavailable(format!("cannot delete a partial file: {error}"));
        deleted.await?.map_err(failed)?;
    }
    store
        .retry(|| sweep_once(store, last, oldest_ms).boxed())
        .await
}

async fn sweep_once(
    store: &ArchiveStore,
    last: &Point,
    oldest_ms: i64,
) -> Result<u64, ArchiveError> {
    let mut numbers = points::list(store, 0).await?;
    numbers.retain(|number| *number <= last.number);
    let has_expired = |point: &Point| points::steady_ms(point) <= oldest_ms;
    let oldest = match points::last_where(store, &numbers, has_expired).await? {
        Some(found) => points::restorable(store, found).await?,
        None => None,
    };
    let Some(oldest) = oldest else {
        return store.delete(&[UNUSED_KEY.to_owned()]).await.map(|()| 0);
    };
    let first = oldest.number;
    let mut kept = vec![oldest];
    for number in last.forks.iter().filter(|number| **number > first) {
        kept.push(points::read(store, *number).await?);
    }
    let outdated = numbers.into_iter().filter(|number| *number < first);
    store
        .delete(&Vec::from_iter(outdated.map(points::key)))
        .await?;
    for pass in Pass::all_for(&kept) {
        let references = References::collect(store, &kept, pass).await?;
        if let Some(page) = references.lost_pages.first() {
            let key = page.key.clone();
            return Err(ArchiveError::Missing { key });
        }
        delete_unused(store, &references, first).await?;
    }
    Ok(first)
}

async fn delete_unused(
    store: &ArchiveStore,
    references: &References,
    first: u64,
) -> Result<(), ArchiveError> {
    for folder in FOLDERS {
        let mut listed = store.list(folder, None);
        let mut unused = Vec::new();
        while let Some(object) = listed.try_next().await? {
            let is_old = ObjectName::parse(&object.key).is_some_and(|name| name.point <= first);
            if is_old && references.lacks(&object.key) {
                unused.push(object.key);
            }
            if unused.len() == KEYS_PER_REQUEST {
                store.delete(&std::mem::take(&mut unused)).await?;
            }
        }
        store.delete(&unused).await?;
    }
    Ok(())
}

/// An upload to a directory writes `KEY#N`, and renames it. Listings hide such files, so they would stay after a crash.
fn delete_partial_files(directory: &Path, last: u64) -> io::Result<()> {
    for folder in FOLDERS.into_iter().chain([points::FOLDER]) {
        let entries = match fs::read_dir(directory.join(folder)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            entries => entries?,
        };
        for entry in entries {
            let entry = entry?;
            let name = entry.file_name().to_string_lossy().into_owned();
            let point = name.get(..12).and_then(|digits| digits.parse::<u64>().ok());
            if name.contains('#') && point.is_some_and(|point| point <= last) {
                fs::remove_file(entry.path())?;
            }
        }
    }
    Ok(())
}

/// Looks for the objects of a point and their sizes in a listing. It downloads no records. Of each partition, it returns the first
/// and the last extent that are lost.
pub async fn find_absent(store: &ArchiveStore, point: &Point) -> Result<Vec<Damage>, ArchiveError> {
    let mut absent = Vec::new();
    for pass in Pass::all_for(slice::from_ref(point)) {
        let found = store.retry(|| find_absent_in(store, point, pass).boxed());
        for damage in found.await? {
            if !absent.contains(&damage) {
                absent.push(damage);
            }
        }
    }
    Ok(absent)
}

async fn find_absent_in(
    store: &ArchiveStore,
    point: &Point,
    pass: Pass,
) -> Result<Vec<Damage>, ArchiveError> {
    let mut references = References::collect(store, slice::from_ref(point), pass).await?;
    for folder in FOLDERS {
        let mut listed = store.list(folder, None);
        while let Some(object) = listed.try_next().await? {
            references.note_listed(&object.key, object.bytes);
        }
    }
    if references.are_all_listed() {
        return Ok(references.lost_pages);
    }
    let mut by_partition = BTreeMap::<_, Vec<Damage>>::new();
    let lost_pages = visit(store, point, |place, blob| {
        if let Some(Ok(damage)) = references
            .problem_of(blob)
            .map(|error| damage_of(place, error))
        {
            let found = by_partition.entry(place.map(|(id, _)| id)).or_default();
            found.truncate(1);
            found.push(damage);
        }
    });
    let mut absent = lost_pages.await?;
    absent.extend(by_partition.into_values().flatten());
    Ok(absent)
}
