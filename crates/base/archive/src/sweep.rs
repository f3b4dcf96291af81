//! Compares the objects of an archive with the references to them.
//!
//! A key has the number of the first point that can refer to its object, and an object that a point has dropped never comes
//! back, except in a fork. So the oldest point that is kept, and the forks after it, decide about all older objects.

use std::collections::{BTreeSet, HashMap};

use flotilla_types::{PartitionId, PartitionIndex, TopicId};
use futures::{FutureExt, TryStreamExt};

use crate::blob::{FOLDERS, first_point_of};
use crate::index::expand;
use crate::store::{KEYS_PER_REQUEST, with_retries};
use crate::{ArchiveError, ArchiveStore, Point, points};

/// Number of references that are in memory at a time. A larger archive takes several passes.
const PASS_REFERENCES_MAX: u64 = if cfg!(test) { 8 } else { 100_000 };

/// What refers to objects that do not exist.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Absent {
    /// One of the keys. `None` if all objects exist.
    pub key: Option<String>,
    pub partitions: BTreeSet<PartitionId>,
}

/// The references of one pass, each with its partitions.
struct References {
    pass: u64,
    passes: u64,
    keys: HashMap<String, Vec<PartitionId>>,
}

/// Deletes the points that no restore to `oldest_ms` or later needs, and all objects that only they refer to.
pub async fn sweep(store: &ArchiveStore, last: &Point, oldest_ms: i64) -> Result<(), ArchiveError> {
    with_retries(|| sweep_once(store, last, oldest_ms).boxed()).await
}

async fn sweep_once(
    store: &ArchiveStore,
    last: &Point,
    oldest_ms: i64,
) -> Result<(), ArchiveError> {
    let mut numbers = points::list(store, 0).await?;
    numbers.retain(|number| *number <= last.number);
    let Some(found) = points::last_until(store, &numbers, oldest_ms).await? else {
        return Ok(());
    };
    let Some(oldest) = points::restorable(store, found).await? else {
        return Ok(());
    };
    let first = oldest.number;
    let mut kept = vec![oldest];
    for number in last.forks.iter().filter(|number| **number > first) {
        kept.push(points::read(store, *number).await?);
    }
    let outdated = numbers.iter().filter(|number| **number < first);
    store
        .delete(
            &outdated
                .map(|number| points::key(*number))
                .collect::<Vec<_>>(),
        )
        .await?;
    for mut references in References::passes(&kept) {
        for point in &kept {
            if let Some(key) = references.add(store, point).await?.key {
                return Err(ArchiveError::Missing { key });
            }
        }
        for folder in FOLDERS {
            let (mut listed, mut unused) = (store.list(folder, None), Vec::new());
            while let Some(key) = listed.try_next().await? {
                if first_point_of(&key).is_some_and(|point| point <= first)
                    && references.lacks(&key)
                {
                    unused.push(key);
                }
                if unused.len() == KEYS_PER_REQUEST {
                    store.delete(&std::mem::take(&mut unused)).await?;
                }
            }
            store.delete(&unused).await?;
        }
    }
    Ok(())
}

/// Looks for the objects of a point in a listing. It downloads no records.
pub async fn find_absent(store: &ArchiveStore, point: &Point) -> Result<Absent, ArchiveError> {
    with_retries(|| find_absent_once(store, point).boxed()).await
}

async fn find_absent_once(store: &ArchiveStore, point: &Point) -> Result<Absent, ArchiveError> {
    let mut absent = Absent::default();
    for mut references in References::passes(std::slice::from_ref(point)) {
        let pages = references.add(store, point).await?;
        absent.partitions.extend(pages.partitions);
        for folder in FOLDERS {
            let mut listed = store.list(folder, None);
            while let Some(key) = listed.try_next().await? {
                references.keys.remove(&key);
            }
        }
        absent.partitions.extend(references.keys.values().flatten());
        absent.key = absent
            .key
            .or(pages.key)
            .or_else(|| references.keys.into_keys().min());
    }
    Ok(absent)
}

impl References {
    fn passes(points: &[Point]) -> Vec<Self> {
        let topics = points.iter().flat_map(|point| point.topics.values());
        let entries = topics
            .flat_map(|topic| &topic.partitions)
            .flat_map(|partition| &partition.index);
        let count: u64 = entries.map(|entry| u64::from(entry.extent_count) + 1).sum();
        let passes = count / PASS_REFERENCES_MAX + 1;
        (0..passes)
            .map(|pass| Self {
                pass,
                passes,
                keys: HashMap::new(),
            })
            .collect()
    }

    /// Returns the pages that are missing or damaged.
    async fn add(&mut self, store: &ArchiveStore, point: &Point) -> Result<Absent, ArchiveError> {
        let mut absent = Absent::default();
        if let Some(metadata) = &point.metadata {
            self.note(&metadata.key, None);
        }
        for (topic, saved) in &point.topics {
            for (index, partition) in (0..).zip(&saved.partitions) {
                let id = PartitionId {
                    topic: TopicId::new(*topic),
                    index: PartitionIndex::new(index),
                };
                for entry in &partition.index {
                    let extents = match expand(store, entry).await {
                        Err(ArchiveError::Missing { key } | ArchiveError::Damaged { key, .. }) => {
                            absent.key = Some(key);
                            absent.partitions.insert(id);
                            continue;
                        }
                        extents => extents?,
                    };
                    for blob in extents
                        .iter()
                        .chain([entry])
                        .filter_map(|one| one.blob.as_ref())
                    {
                        self.note(&blob.key, Some(id));
                    }
                }
            }
        }
        Ok(absent)
    }

    fn note(&mut self, key: &str, partition: Option<PartitionId>) {
        if self.is_in_pass(key) {
            let users = self.keys.entry(key.to_owned()).or_default();
            users.extend(partition.filter(|partition| users.last() != Some(partition)));
        }
    }

    fn lacks(&self, key: &str) -> bool {
        self.is_in_pass(key) && !self.keys.contains_key(key)
    }

    fn is_in_pass(&self, key: &str) -> bool {
        u64::from(crc32c::crc32c(key.as_bytes())) % self.passes == self.pass
    }
}
