//! A sorted map whose copies share their contents.
//!
//! The metadata is copied for its readers after every change. The entries are therefore kept in small chunks, and a change
//! copies only its own chunk. Comparisons skip the chunks that two copies share.

use std::fmt;
use std::sync::{Arc, OnceLock};

/// A chunk with more entries is split.
const CHUNK_ENTRIES_MAX: usize = 64;

/// `S` is a summary of the values of one chunk, see [`SharedMap::summaries`].
pub(crate) struct SharedMap<K, V, S = ()> {
    /// Sorted, and none is empty.
    chunks: Vec<Arc<Chunk<K, V, S>>>,
    len: usize,
}

/// Something that is computed from several values, such as a sum.
pub(crate) trait Summary<V>: Default {
    fn add(&mut self, value: &V);
}

struct Chunk<K, V, S> {
    entries: Vec<(K, Arc<V>)>,
    summary: OnceLock<S>,
}

impl<K: Clone + Ord, V: Clone, S> SharedMap<K, V, S> {
    pub(crate) const fn new() -> Self {
        Self {
            chunks: Vec::new(),
            len: 0,
        }
    }

    pub(crate) const fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn get(&self, key: &K) -> Option<&V> {
        let (chunk, entry) = self.find(key)?;
        Some(&self.chunks[chunk].entries[entry].1)
    }

    pub(crate) fn contains_key(&self, key: &K) -> bool {
        self.find(key).is_some()
    }

    pub(crate) fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        let (chunk, entry) = self.find(key)?;
        Some(Arc::make_mut(
            &mut entries_mut(&mut self.chunks[chunk])[entry].1,
        ))
    }

    /// In the order of their keys.
    pub(crate) fn values(&self) -> impl Iterator<Item = &V> {
        self.entries().map(|(_, value)| &**value)
    }

    /// In the order of their keys.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&K, &V)> {
        self.entries().map(|(key, value)| (key, &**value))
    }

    /// Copies every value that another map shares.
    pub(crate) fn values_mut(&mut self) -> impl Iterator<Item = &mut V> {
        let entries = self.chunks.iter_mut().flat_map(entries_mut);
        entries.map(|(_, value)| Arc::make_mut(value))
    }

    pub(crate) fn insert(&mut self, key: K, value: V) -> Option<V> {
        if let Some(present) = self.get_mut(&key) {
            return Some(std::mem::replace(present, value));
        }
        let chunk = self.chunk_of(&key);
        if self.chunks.is_empty() {
            self.chunks.push(Chunk::new(Vec::new()).into());
        }
        let entries = entries_mut(&mut self.chunks[chunk]);
        let entry = entries.partition_point(|(other, _)| *other < key);
        entries.insert(entry, (key, Arc::new(value)));
        if entries.len() > CHUNK_ENTRIES_MAX {
            let upper = entries.split_off(entries.len() / 2);
            entries.shrink_to_fit();
            self.chunks.insert(chunk + 1, Chunk::new(upper).into());
        }
        self.len += 1;
        None
    }

    pub(crate) fn remove(&mut self, key: &K) -> Option<V> {
        let (chunk, entry) = self.find(key)?;
        let (_, value) = entries_mut(&mut self.chunks[chunk]).remove(entry);
        self.len -= 1;
        let left = self.chunks[chunk].entries.len();
        if left == 0 {
            self.chunks.remove(chunk);
        } else if chunk > 0 && self.chunks[chunk - 1].entries.len() + left <= CHUNK_ENTRIES_MAX / 2
        {
            let merged = self.chunks.remove(chunk);
            entries_mut(&mut self.chunks[chunk - 1]).extend_from_slice(&merged.entries);
        }
        Some(Arc::unwrap_or_clone(value))
    }

    /// The values that were inserted or may have been changed since `earlier` was copied. For an unrelated map, these are all.
    pub(crate) fn changed_since<'a>(&'a self, earlier: &'a Self) -> impl Iterator<Item = &'a V> {
        let changed = self.chunks.iter().filter(|chunk| {
            let before = earlier.chunks.get(earlier.chunk_of(&chunk.entries[0].0));
            !before.is_some_and(|before| Arc::ptr_eq(before, chunk))
        });
        let entries = changed.flat_map(|chunk| &chunk.entries);
        entries.filter_map(|(key, value)| {
            let is_shared = earlier
                .get(key)
                .is_some_and(|before| std::ptr::eq(before, &**value));
            (!is_shared).then_some(&**value)
        })
    }

    /// Summaries that together cover each value once. They are computed again only for the chunks that have changed. How
    /// the values are divided among them depends on the history of the map, so only their total may be used.
    pub(crate) fn summaries(&self) -> impl Iterator<Item = &S>
    where
        S: Summary<V>,
    {
        self.chunks.iter().map(|chunk| {
            chunk.summary.get_or_init(|| {
                let mut summary = S::default();
                chunk
                    .entries
                    .iter()
                    .for_each(|(_, value)| summary.add(value));
                summary
            })
        })
    }

    fn entries(&self) -> impl Iterator<Item = &(K, Arc<V>)> {
        self.chunks.iter().flat_map(|chunk| &chunk.entries)
    }

    /// The chunk that has this key, or would get it.
    fn chunk_of(&self, key: &K) -> usize {
        let after = self
            .chunks
            .partition_point(|chunk| chunk.entries[0].0 <= *key);
        after.saturating_sub(1)
    }

    fn find(&self, key: &K) -> Option<(usize, usize)> {
        let chunk = self.chunk_of(key);
        let entries = &self.chunks.get(chunk)?.entries;
        let entry = entries.binary_search_by(|(other, _)| other.cmp(key));
        Some((chunk, entry.ok()?))
    }
}

/// The only way to change a chunk, so that its summary is never outdated.
fn entries_mut<K: Clone, V, S>(chunk: &mut Arc<Chunk<K, V, S>>) -> &mut Vec<(K, Arc<V>)> {
    let chunk = Arc::make_mut(chunk);
    chunk.summary.take();
    &mut chunk.entries
}

impl<K, V, S> Chunk<K, V, S> {
    const fn new(entries: Vec<(K, Arc<V>)>) -> Self {
        Self {
            entries,
            summary: OnceLock::new(),
        }
    }
}

impl<K: Clone, V, S> Clone for Chunk<K, V, S> {
    fn clone(&self) -> Self {
        Self::new(self.entries.clone())
    }
}

impl<K: Clone + Ord, V: Clone, S> Default for SharedMap<K, V, S> {
    fn default() -> Self {
        Self::new()
    }
}

impl<K, V, S> Clone for SharedMap<K, V, S> {
    fn clone(&self) -> Self {
        Self {
            chunks: self.chunks.clone(),
            len: self.len,
        }
    }
}

impl<K: Clone + Ord, V: Clone + Eq, S> PartialEq for SharedMap<K, V, S> {
    fn eq(&self, other: &Self) -> bool {
        let mut chunks = self.chunks.iter().zip(&other.chunks);
        self.len == other.len
            && (chunks.all(|(ours, theirs)| Arc::ptr_eq(ours, theirs))
                || self.entries().eq(other.entries()))
    }
}

impl<K: Clone + Ord, V: Clone + Eq, S> Eq for SharedMap<K, V, S> {}

impl<K: Clone + Ord + fmt::Debug, V: Clone + fmt::Debug, S> fmt::Debug for SharedMap<K, V, S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let entries = self.entries().map(|(key, value)| (key, value));
        f.debug_map().entries(entries).finish()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    #[derive(Default)]
    struct Sum(u64);

    impl Summary<u64> for Sum {
        fn add(&mut self, value: &u64) {
            self.0 += value;
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(16))]

        #[test]
        fn map_equals_its_model_and_leaves_copies_unchanged(steps in prop::collection::vec((0..10_u8, 0..300_u16), 1_500)) {
            let (mut map, mut model) = (SharedMap::<u16, u64, Sum>::new(), BTreeMap::new());
            for ((action, key), step) in steps.into_iter().zip(0..) {
                let (copy, before) = (map.clone(), model.clone());
                // The map first grows and then shrinks, so that chunks are split and merged.
                match action {
                    0 => prop_assert_eq!(
                        map.get_mut(&key).map(|value| *value = step),
                        model.get_mut(&key).map(|value| *value = step)
                    ),
                    _ if (action == 1) != (step < 600) => prop_assert_eq!(map.insert(key, step), model.insert(key, step)),
                    _ => prop_assert_eq!(map.remove(&key), model.remove(&key)),
                }
                prop_assert!(map.values().eq(model.values()) && copy.values().eq(before.values()));
                prop_assert_eq!((map.len(), map.get(&key)), (model.len(), model.get(&key)));
                prop_assert_eq!(map == copy, model == before);
                prop_assert!(map.changed_since(&copy).eq(model.get(&key)));
                prop_assert_eq!(map.summaries().map(|sum| sum.0).sum::<u64>(), model.values().sum::<u64>());
            }
        }
    }
}
