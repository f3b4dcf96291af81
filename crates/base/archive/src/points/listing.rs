//! Lists points.

use futures::{StreamExt, TryStreamExt};

use super::{DAMAGED_POINTS_MAX, FOLDER, key};
use crate::blob::FOLDERS;
use crate::store::{KEYS_PER_REQUEST, Listed};
use crate::{ArchiveError, ArchiveStore};

/// The numbers of the points that follow `after`, in ascending order.
pub async fn list(store: &ArchiveStore, after: u64) -> Result<Vec<u64>, ArchiveError> {
    list_first(store, after, usize::MAX).await
}

/// The number of objects that were written for points after this one.
pub async fn unreferenced_objects(store: &ArchiveStore, last: u64) -> Result<usize, ArchiveError> {
    let mut count = 0;
    for folder in FOLDERS {
        let after = format!("{folder}/{:012}", last + 1);
        let listed = store.retry(|| store.list(folder, Some(&after)).try_collect::<Vec<_>>());
        count += listed.await?.len();
    }
    Ok(count)
}

/// At least the last few numbers that follow `after`. A bucket lists only forwards, so its end is found by bisection.
pub(super) async fn list_last(store: &ArchiveStore, after: u64) -> Result<Vec<u64>, ArchiveError> {
    if store.directory().is_some() {
        return list(store, after).await;
    }
    let first_page = list_first(store, after, KEYS_PER_REQUEST).await?;
    if first_page.len() < KEYS_PER_REQUEST {
        return Ok(first_page);
    }
    // The point `known` exists, and none follows `beyond`.
    let mut known = first_page[KEYS_PER_REQUEST - 1];
    let mut beyond: Option<u64> = None;
    let mut step = KEYS_PER_REQUEST as u64;
    while beyond.is_none_or(|beyond| beyond.saturating_sub(known) > KEYS_PER_REQUEST as u64) {
        let probe = beyond.map_or(known + step, |beyond| known.midpoint(beyond));
        match list_first(store, probe, KEYS_PER_REQUEST).await?.last() {
            Some(last) => known = *last,
            None => beyond = Some(probe),
        }
        step *= 4;
    }
    let margin = DAMAGED_POINTS_MAX as u64 + 1;
    list(store, known.saturating_sub(margin).max(after)).await
}

async fn list_first(
    store: &ArchiveStore,
    after: u64,
    count: usize,
) -> Result<Vec<u64>, ArchiveError> {
    let after = (after > 0).then(|| key(after));
    let listing = || {
        let listed = store.list(FOLDER, after.as_deref());
        let numbers = listed.try_filter_map(|object| std::future::ready(Ok(number_of(&object))));
        numbers.take(count).try_collect::<Vec<_>>()
    };
    let mut numbers = store.retry(listing).await?;
    numbers.sort_unstable();
    Ok(numbers)
}

/// `None` for the keys of other programs.
fn number_of(object: &Listed) -> Option<u64> {
    let number = object.key.split_once('/')?.1.parse().ok()?;
    (key(number) == object.key).then_some(number)
}
